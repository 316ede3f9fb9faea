# Runs three tasks, two at a time, until each has exited with code 0. See: warrenctl help jobs
apiVersion: warren.io/v1
kind: Job
metadata:
  name: count
spec:
  image: warren.io/hello:1
  args: [-lines, "5", -exit, "0"]
  completions: 3
  parallelism: 2
  backoffLimit: 2
  activeDeadlineSeconds: 600
