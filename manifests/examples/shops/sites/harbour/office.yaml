# It has one node and makes no backups.
apiVersion: warren.io/v1
kind: Notification
metadata: {name: office}
spec:
  topics: [Source, Rollout, Disk]
