# A service with tight limits on CPU, memory and processes. Warren gives up on a task after five failed restarts in a row.
apiVersion: warren.io/v1
kind: Service
metadata:
  name: leash
  annotations:
    example.org/owner: the people of the night shift
spec:
  image: warren.io/hello:1
  resources:
    limits: {cpu: 0.1, memory: 16Mi, pids: 20}
    reservations: {cpu: 20m, memory: 8Mi, pids: 10}
  restart:
    policy: OnFailure
    delay: 1s
    maxDelay: 1m
    maxAttempts: 5
    window: 10s
