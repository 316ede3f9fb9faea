# Runs a job at 02:30 on weekdays. Add "node: NAME" to the spec, and that node runs it even while it is disconnected.
# See: warrenctl help cronjobs
apiVersion: warren.io/v1
kind: CronJob
metadata:
  name: report
spec:
  schedule: "30 2 * * 1-5"
  timeZone: Europe/Berlin
  concurrencyPolicy: Forbid # skip a run while the previous job is still running
  startingDeadlineSeconds: 14400 # a missed run, as after a power cut, may still start until 06:30
  jobTemplate:
    image: warren.io/hello:1
    args: [-lines, "3", -exit, "0"]
    backoffLimit: 2
