# What the users who are limited to the project shop may use beyond its own objects, and how much.
# See: warrenctl help teams
apiVersion: warren.io/v1
kind: Project
metadata:
  name: shop
spec:
  limits: # for all of its tasks together
    cpu: 2
    memory: 512Mi
  grants:
    secrets: [smtp-password]
    networks: [mail-default]
    hosts: ["*.shop.example.org"]
    hostPaths: [/srv/shop]
