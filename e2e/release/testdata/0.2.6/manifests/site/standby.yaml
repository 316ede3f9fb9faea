# A service that continues on another node when its own fails, and loses at most the writes of two minutes.
# It needs two machines and a witness, or a larger cluster. See: warrenctl help standby
apiVersion: warren.io/v1
kind: Volume
metadata:
  name: orders
spec:
  standby:
    every: 10s
    node: n2 # by default, any node that can run the service
    failover: Automatic # by default, it waits for: warrenctl volume promote orders
    maxLoss: 2m
---
apiVersion: warren.io/v1
kind: Service
metadata:
  name: orders
spec:
  image: warren.io/hello:1
  args: [-rows, /data/rows]
  mounts:
    - {path: /data, volume: orders}
