# One task on every node, including nodes that join later.
apiVersion: warren.io/v1
kind: Service
metadata:
  name: watcher
spec:
  image: warren.io/hello:1
  mode: Global
  env: {GREETING: I watch this node}
  resources:
    limits: {memory: 32Mi}
