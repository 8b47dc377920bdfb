# Gives each coordinator a stable name: muster-0.muster, muster-1.muster, muster-2.muster.
apiVersion: v1
kind: Service
metadata:
  name: muster
spec:
  clusterIP: None
  # The coordinators must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: muster-coordinator }
  ports: [{ name: muster, port: 8080 }]
---
# One address for clients, with the ready coordinators behind it.
apiVersion: v1
kind: Service
metadata:
  name: muster-api
spec:
  selector: { app.kubernetes.io/name: muster-coordinator }
  ports: [{ name: muster, port: 8080 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: muster
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: muster-coordinator }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: muster
spec:
  serviceName: muster
  # Another number also needs --peers, certificates, and `muster admin add-node` or `remove-node`.
  replicas: 3
  # The first pod cannot become ready without the others.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: muster-coordinator }
  template:
    metadata:
      labels: { app.kubernetes.io/name: muster-coordinator }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: muster-coordinator }
      containers:
        - name: coordinator
          image: muster:0.1.0
          args:
            - coordinator
            - --enable-redundancy
            - --node-id=$(POD)
            - --listen=0.0.0.0:8080
            - --advertise=$(POD).muster:8080
            - --peers=muster-0.muster:8080,muster-1.muster:8080,muster-2.muster:8080
            - --allow-host=muster-api
            - --data-dir=/var/lib/muster/data
            - --tls-ca=/etc/muster/ca.pem
            - --tls-cert=/etc/muster/$(POD).pem
            - --tls-key=/etc/muster/$(POD).key
            - --tokens=/etc/muster/tokens.json
            - --secrets-key=/etc/muster/secrets-key
            - --log-format=json
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          ports: [{ name: muster, containerPort: 8080 }]
          startupProbe:
            httpGet: { path: /livez, port: muster, scheme: HTTPS }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /livez, port: muster, scheme: HTTPS }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: muster, scheme: HTTPS }
            periodSeconds: 3
            timeoutSeconds: 3
          # A CPU limit would delay heartbeats.
          resources:
            requests: { cpu: "1", memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/muster }
            - { name: secrets, mountPath: /etc/muster, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: muster-coordinator, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 100Gi }
