# kubectl create secret generic quorate --from-literal=cookie="$(openssl rand -hex 16)"; kubectl apply -f kubernetes.yaml
apiVersion: v1
kind: Service
metadata:
  name: app
spec:
  clusterIP: None
  # The pods must find each other before any of them is ready.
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
  # The first pod cannot become ready alone, so the others must not wait for it.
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
            - { name: QUORATE_PEERS, value: 'dns:app' }
            - { name: QUORATE_COOKIE, valueFrom: { secretKeyRef: { name: quorate, key: cookie } } }
            - { name: QUORATE_DATA_DIR, value: /state }
          startupProbe: { httpGet: { path: /started, port: 8080 }, periodSeconds: 2, failureThreshold: 150 }
          readinessProbe: { httpGet: { path: /ready, port: 8080 }, periodSeconds: 2 }
          # /live does not depend on the quorum, because a restart cannot bring a quorum back.
          livenessProbe: { httpGet: { path: /live, port: 8080 }, periodSeconds: 10, timeoutSeconds: 5 }
          volumeMounts: [{ name: state, mountPath: /state }]
  volumeClaimTemplates:
    - metadata: { name: state }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
