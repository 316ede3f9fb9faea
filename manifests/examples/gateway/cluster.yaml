# The name server uses the network of the machine. See: warrenctl help devices
apiVersion: warren.io/v1
kind: Cluster
metadata:
  name: warren
spec:
  allow: [HostNetwork]
