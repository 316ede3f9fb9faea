# A Volume on an NFS server, which tasks can mount on any node. Replace the source with an export of your server.
# See: warrenctl help storage
apiVersion: warren.io/v1
kind: Volume
metadata:
  name: photos
spec:
  driver: NFS
  source: nas.example.org:/export/photos
  access: ManyWriters
