# Makes the cluster accept bundles named "site" that Anna has signed. Replace the key with the content of your own key.pub.
# Then deploy with: warrenctl bundle apply site.bundle
# See: warrenctl help bundles
apiVersion: warren.io/v1
kind: Bundle
metadata:
  name: site
spec:
  verify:
    - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGRsJUCPNdLpfCPsljeoGWjC6FtL2+ihcWHAnv4Ej88V anna
  healthTimeout: 5m # roll back a bundle whose services are not running by then
