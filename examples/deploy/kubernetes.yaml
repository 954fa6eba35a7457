# kubectl create secret generic quorate --from-literal=cookie="$(openssl rand -hex 16)"; kubectl apply -f kubernetes.yaml
apiVersion: v1
kind: Service
metadata:
  name: app
spec:
  clusterIP: None
  # pods have to find each other before any of them is ready
  publishNotReadyAddresses: true
  selector: { app: app }
  ports: [{ name: health, port: 8080 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: app
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: app } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: app
spec:
  replicas: 3
  serviceName: app
  # one by one the first would wait for the second, which is not started before the first is ready
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: app } }
  template:
    metadata: { labels: { app: app } }
    spec:
      terminationGracePeriodSeconds: 30
      containers:
        - name: app
          image: app:1
          command: [node, app.mjs]
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: QUORATE_NAME, value: n@$(POD).app }
            - { name: QUORATE_PEERS, value: 'n@app-0.app,n@app-1.app,n@app-2.app' }
            - { name: QUORATE_COOKIE, valueFrom: { secretKeyRef: { name: quorate, key: cookie } } }
            - { name: QUORATE_DATA_DIR, value: /state }
          startupProbe: { httpGet: { path: /started, port: 8080 }, periodSeconds: 2, failureThreshold: 150 }
          readinessProbe: { httpGet: { path: /ready, port: 8080 }, periodSeconds: 2 }
          # never about the quorum: who restarts all pods for a missing quorum empties the store
          livenessProbe: { httpGet: { path: /live, port: 8080 }, periodSeconds: 10, timeoutSeconds: 5 }
          volumeMounts: [{ name: state, mountPath: /state }]
  volumeClaimTemplates:
    - metadata: { name: state }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
