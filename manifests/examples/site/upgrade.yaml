# Upgrades Warren on all nodes, one at a time, at night. Each machine must trust the key that signed the release.
# See: warrenctl help self-upgrade
apiVersion: warren.io/v1
kind: Upgrade
metadata:
  name: warren
spec:
  version: 0.2.8
  image: registry.example.org/warren-release:0.2.8 # leave it out for an image that is imported, or in a bundle
  window: {schedule: "0 2 * * *", timeZone: Europe/Berlin, duration: 2h}
  confirmAfter: 72h # until then, going back is one command
