# Labels a node and keeps new tasks off it. The node must have joined already. Replace n1 with its name.
# See: warrenctl help nodes
apiVersion: warren.io/v1
kind: Node
metadata:
  name: n1
  labels:
    zone: roof # for constraints such as node.labels.zone == roof
spec:
  unschedulable: true # the same as: warrenctl cordon n1
