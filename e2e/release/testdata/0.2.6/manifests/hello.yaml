# The smallest stack: one service, two tasks.
apiVersion: warren.io/v1
kind: Service
metadata:
  name: hello
spec:
  image: warren.io/hello:1
  replicas: 2
