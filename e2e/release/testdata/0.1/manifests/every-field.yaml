# Every field that a service has, with what it does. Only image is required; what is left out is as the comment says.
apiVersion: warren.io/v1
kind: Service
metadata:
  name: complete
  labels: {purpose: example} # of the service: warrenctl get services -l purpose=example
spec:
  image: warren.io/hello:1 # [host[:port]/]name[:tag][@sha256:digest]
  command: [/hello] # instead of the image's entry point
  args: ["-stop-slow", "100ms"] # instead of the image's command
  env: # added to the image's environment; a list of NAME=value is right, too
    GREETING: Every field is set here
    QUEUE_LENGTH: 100
  workingDir: /tmp # the image's
  user: "1000:1000" # name, uid, name:group or uid:gid; the image's
  hostname: complete # the task's name
  mode: Replicated # or Global: one task on every node
  replicas: 1
  nodeLoss: {after: 1m, action: Reschedule} # a node must be down so long before tasks are replaced; at once
  ports: # it is reached at its virtual IP; none
    - {port: 80, targetPort: 8080, protocol: TCP, publish: Cluster, hostPort: 8088} # more: warrenctl help networking
  vip: Auto # or None: clients choose a task themselves
  affinity: ClientIP # each client keeps its task; None
  networks: [default, examples] # only tasks that share one reach each other; default
  resources:
    limits: {cpu: 500m, memory: 64Mi, pids: 100} # none
    reservations: {cpu: 50m, memory: 16Mi, pids: 10} # what a node must have left; none
  restart:
    policy: Always # or OnFailure or Never
    delay: 1s # before the first restart; doubled with each failure in a row
    maxDelay: 1m # at most
    maxAttempts: 10 # restarts in a row that may fail until the task is given up and replaced; any number
    window: 10s # who has run so long was healthy
  readiness: # when a task gets connections; as soon as its process runs
    http: {path: /healthz, port: 8080} # or tcp: {port: 8080}
    interval: 5s # between two checks; until one passes they come faster
    timeout: 2s # for an answer
    retries: 3 # failures in a row until a task that was ready is not
    startPeriod: 30s # after its start, in which nobody is told
  stopSignal: SIGTERM # the image's
  stopGracePeriod: 5s # then it is killed; 10s
  readOnlyRootFilesystem: true # false
  labels: {team: examples} # of the tasks: warrenctl get tasks -l team=examples
