# An IP address that is always held by a healthy node, so clients on the LAN need to know only this one.
# Choose an unused address of your network, outside the range of its DHCP server. See: warrenctl help floating
apiVersion: warren.io/v1
kind: FloatingAddress
metadata:
  name: shop
spec:
  address: 192.0.2.50
