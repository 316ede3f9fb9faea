# Backs up the whole site to a bucket: the cluster's state, all local volumes, and the images that no registry has.
# Replace the URL and the secrets, then try it: warrenctl backup run offsite
# See: warrenctl help backup
apiVersion: warren.io/v1
kind: BackupTarget
metadata:
  name: offsite
spec:
  url: s3://backups/shop-12?endpoint=https://s3.example.org # or sftp://USER@HOST/PATH, node://n2, /mnt/stick
  credentials: offsite
  passphrase: {secret: offsite, key: passphrase}
  site: shop-12 # names this cluster in lists of backups
  every: 15m
  keep: {last: 4, hours: 24, days: 7, weeks: 8}
  bandwidth: 500Ki # per second, for each node
  excludeVolumes: [cache] # or name the ones that you want in volumes
---
apiVersion: warren.io/v1
kind: Secret
metadata:
  name: offsite
spec:
  stringData:
    accessKeyID: replace me
    secretAccessKey: replace me
    passphrase: replace me # and keep a copy elsewhere: nobody can restore without it
