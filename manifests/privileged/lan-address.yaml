# A server with an address of its own on the local network. The cluster must allow HostNetwork.
apiVersion: warren.io/v1
kind: Service
metadata: {name: printer}
spec:
  image: warren.io/hello:1
  lan: # only address is required
    - {address: 192.0.2.50/24, parent: eth0, gateway: 192.0.2.1, mac: "02:42:c0:00:02:32", exclusive: true}
