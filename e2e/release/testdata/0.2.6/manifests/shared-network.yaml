# The service "behind" shares the network namespace of "gateway", as you would set up a program that must use a VPN container.
# The service "ledger" cannot connect to anything outside the cluster. See: warrenctl help networking
apiVersion: warren.io/v1
kind: Service
metadata: {name: gateway}
spec:
  image: warren.io/hello:1
  dns: {forwarders: [9.9.9.9]} # resolve names outside the cluster here. Default: the node's DNS servers
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: behind}
spec:
  image: warren.io/hello:1
  env: {PORT: 9090}
  networkOf: gateway # runs on the same node as gateway, with the same address
  ipcOf: gateway # shares its shared memory
  pidOf: gateway # sees its processes
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: ledger}
spec:
  image: warren.io/hello:1
  internal: true # can reach only tasks, services and nodes. Default: false
