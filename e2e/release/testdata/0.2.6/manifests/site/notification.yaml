# Posts failures and recoveries to a webhook. Replace the URL and the key, then try it: warrenctl notification test office
# See: warrenctl help notifications
apiVersion: warren.io/v1
kind: Notification
metadata:
  name: office
spec:
  site: shop-12 # names this cluster in messages
  url: https://ops.example.org/hooks/warren
  secret: office
  topics: [Service, Rollout, Node, Backup, Disk] # omit this to get all topics
  logLines: 20 # sends the end of the log with a failure; omit this if logs must not leave the site
  heartbeat: # for a dead man's switch, which notices when the site is dark
    every: 5m
    url: https://ops.example.org/ping/shop-12
---
apiVersion: warren.io/v1
kind: Secret
metadata:
  name: office
spec:
  stringData:
    key: replace me # signs the messages, so the receiver can verify them
