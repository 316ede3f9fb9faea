# Settings of the cluster, here for slow or metered links: fewer heartbeats, and more time before a node counts as down.
# Settings that the file omits return to their defaults, so start from the output of: warrenctl get cluster warren -o yaml
# See: warrenctl help cluster
apiVersion: warren.io/v1
kind: Cluster
metadata:
  name: warren # always this name
spec:
  # The networks stay as they are if you omit them. A change restarts all tasks.
  # taskNetwork: 10.80.0.0/16
  # serviceNetwork: 10.81.0.0/16
  heartbeat: 45s
  suspectAfter: 90s
  downAfter: 3m
