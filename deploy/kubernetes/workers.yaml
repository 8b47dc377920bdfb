apiVersion: apps/v1
kind: Deployment
metadata:
  name: muster-worker
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: muster-worker }
  template:
    metadata:
      labels: { app.kubernetes.io/name: muster-worker }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Longer than --drain-timeout, so that running tests finish after SIGTERM.
      terminationGracePeriodSeconds: 330
      securityContext:
        runAsNonRoot: true
        runAsUser: 10002
        runAsGroup: 10002
        fsGroup: 10002
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: worker
          # Extend this image with the tools that your tests need.
          image: muster:0.1.0
          args:
            - worker
            - --cluster=muster-0.muster:8080,muster-1.muster:8080,muster-2.muster:8080
            - --data-dir=/var/lib/muster-worker/data
            - --tls-ca=/etc/muster/ca.pem
            - --token-file=/etc/muster/token
            - --slots=2
            - --drain-timeout=5m
            - --log-format=json
          resources:
            requests: { cpu: "2", memory: 4Gi }
            limits: { memory: 4Gi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/muster-worker }
            - { name: secrets, mountPath: /etc/muster, readOnly: true }
      volumes:
        - name: data
          emptyDir: {}
        - name: secrets
          secret: { secretName: muster-worker, defaultMode: 0440 }
