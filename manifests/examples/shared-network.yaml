# A service that shares the network of another one, as programs do that leave through a VPN, and one without a way out.
apiVersion: warren.io/v1
kind: Service
metadata: {name: gateway}
spec:
  image: warren.io/hello:1
  dns: {forwarders: [9.9.9.9]} # asked for names outside of the cluster; the node's servers
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: behind}
spec:
  image: warren.io/hello:1
  env: {PORT: 9090}
  networkOf: gateway # runs on its node, and has its address
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: ledger}
spec:
  image: warren.io/hello:1
  internal: true # reaches only tasks, services and nodes; false
