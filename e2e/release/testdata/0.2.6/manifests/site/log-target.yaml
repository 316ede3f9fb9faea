# Sends the logs of tasks to an OpenTelemetry collector at head office.
# See: warrenctl help log-shipping
apiVersion: warren.io/v1
kind: LogTarget
metadata:
  name: office
spec:
  url: https://logs.example.org:4318 # or syslog+tls://logs.example.org:6514
  credentials: office-logs
  site: shop-12
  include: [service/*, cronjob/report]
  exclude: [service/camera]
  dailyBudget: 20Mi # for each node
---
apiVersion: warren.io/v1
kind: Secret
metadata:
  name: office-logs
spec:
  stringData:
    token: replace-me
