# Three coordinators and two workers on one host. docs/deployment.md shows how to create ./secrets.
name: muster

x-common: &common
  image: muster:0.1.0
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-coordinator: &coordinator
  <<: *common
  read_only: true
  command:
    - coordinator
    - --enable-redundancy
    - --listen=0.0.0.0:8080
    - --peers=node-1:8080,node-2:8080,node-3:8080
    - --data-dir=/var/lib/muster/data
    - --tls-ca=/run/secrets/ca
    - --tls-cert=/run/secrets/cert
    - --tls-key=/run/secrets/key
    - --tokens=/run/secrets/tokens
    - --secrets-key=/run/secrets/secrets-key
    - --log-format=json

services:
  node-1:
    <<: *coordinator
    environment: { MUSTER_NODE_ID: node-1, MUSTER_ADVERTISE: "node-1:8080" }
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["node-1:/var/lib/muster"]
    secrets: [ca, tokens, secrets-key, { source: cert-1, target: cert }, { source: key-1, target: key }]
  node-2:
    <<: *coordinator
    environment: { MUSTER_NODE_ID: node-2, MUSTER_ADVERTISE: "node-2:8080" }
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["node-2:/var/lib/muster"]
    secrets: [ca, tokens, secrets-key, { source: cert-2, target: cert }, { source: key-2, target: key }]
  node-3:
    <<: *coordinator
    environment: { MUSTER_NODE_ID: node-3, MUSTER_ADVERTISE: "node-3:8080" }
    ports: ["127.0.0.1:8083:8080"]
    volumes: ["node-3:/var/lib/muster"]
    secrets: [ca, tokens, secrets-key, { source: cert-3, target: cert }, { source: key-3, target: key }]
  worker:
    <<: *common
    user: "10002:10002"
    deploy: { replicas: 2 }
    stop_grace_period: 330s
    secrets: [ca, worker-token]
    command:
      - worker
      - --cluster=node-1:8080,node-2:8080,node-3:8080
      - --data-dir=/var/lib/muster-worker/data
      - --tls-ca=/run/secrets/ca
      - --token-file=/run/secrets/worker-token
      - --slots=2
      - --drain-timeout=5m
      - --log-format=json

volumes: { node-1: {}, node-2: {}, node-3: {} }

secrets:
  ca: { file: secrets/ca.pem }
  tokens: { file: secrets/tokens.json }
  secrets-key: { file: secrets/secrets-key }
  worker-token: { file: secrets/worker.token }
  cert-1: { file: secrets/node-1.pem }
  key-1: { file: secrets/node-1.key }
  cert-2: { file: secrets/node-2.pem }
  key-2: { file: secrets/node-2.key }
  cert-3: { file: secrets/node-3.pem }
  key-3: { file: secrets/node-3.key }
