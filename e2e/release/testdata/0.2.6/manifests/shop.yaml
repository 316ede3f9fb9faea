# Three services of one application. They share a label, so you can select them together: warrenctl get services -l app=shop
apiVersion: warren.io/v1
kind: Service
metadata:
  name: web
  labels:
    app: shop
    tier: front
spec:
  image: warren.io/hello:1
  replicas: 3
  env:
    GREETING: Welcome to the shop
  resources:
    limits: {cpu: 500m, memory: 64Mi, pids: 100}
    reservations: {cpu: 50m, memory: 16Mi}
  stopGracePeriod: 5s
---
apiVersion: warren.io/v1
kind: Service
metadata:
  name: orders
  labels:
    app: shop
    tier: back
spec:
  image: warren.io/hello:1
  env:
    - GREETING=Orders are taken here
    - name: QUEUE_LENGTH
      value: "100"
  user: "1000:1000"
  readOnlyRootFilesystem: true
  restart:
    policy: Always
    delay: 500ms
    maxDelay: 30s
---
apiVersion: warren.io/v1
kind: Service
metadata:
  name: stock
  labels:
    app: shop
    tier: back
spec:
  image: warren.io/hello:1
  hostname: stock
  workingDir: /
  stopSignal: SIGINT
