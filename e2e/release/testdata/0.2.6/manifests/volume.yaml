# A service that keeps its data on a Volume, so the data outlives its tasks. See: warrenctl help storage
apiVersion: warren.io/v1
kind: Volume
metadata:
  name: receipts
spec:
  size: 100Mi
  snapshots: {every: 6h, keep: 4}
---
apiVersion: warren.io/v1
kind: Service
metadata:
  name: receipts
spec:
  image: warren.io/hello:1
  args: [-rows, /data/rows]
  mounts:
    - {path: /data, volume: receipts}
