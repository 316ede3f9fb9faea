# Every field of a service, with its meaning and, after a semicolon, its default. Only image is required.
apiVersion: warren.io/v1
kind: Service
metadata:
  name: complete
  labels: {purpose: example} # of the service: warrenctl get services -l purpose=example
spec:
  image: warren.io/hello:1 # [host[:port]/]name[:tag][@sha256:digest]
  imageCredentials: examples-registry # a secret with the login for the image's registry; the node's login
  command: [/hello] # replaces the image's entry point
  args: ["-stop-slow", "100ms"] # replaces the image's command
  env: # added to the image's environment, also as a list of NAME=value
    GREETING: Every field is set here
    QUEUE_LENGTH: 100
  envFrom: [{name: NODE, field: Node.Name}] # variables from secrets, configs and the task; none
  expandEnv: true # replaces $(NAME) in command, args and env; false
  workingDir: /tmp # the image's
  user: "1000" # name, uid, name:group or uid:gid; the image's
  runAsGroup: 1000 # that of the user
  runAsNonRoot: true # rejects a task that would run as root; false
  supplementalGroups: [20] # added to those of the user, by name or number; none
  fsGroup: 2000 # gets the volumes that the task writes; none
  hostname: complete # the task's name
  hostnameOrdinal: true # appends the number of the replica: complete-0; false
  domainname: example.org # for hostname -f; none
  mode: Replicated # or Global: one task on every node
  replicas: 1
  placement: # selects nodes; any with enough resources
    constraints: [node.role exists] # each must hold for the node; more: warrenctl help placement
    spread: [node.labels.rack] # evenly over the values of a label
    maxPerNode: 3 # tasks of this service; unlimited
  update: {minHealthyTime: 10s} # how long a new task must be ready before the old one is stopped; 10s
  nodeLoss: {after: 1m, action: Reschedule} # how long a node must be down before its tasks are replaced; at once
  ports: # open at the service's virtual IP; none
    - {port: 80, targetPort: 8080, protocol: TCP, publish: Cluster, hostPort: 8088} # more: warrenctl help networking
  nodePorts: # ports at one address, in ranges, or with a number that the cluster chooses; none
    - {targetPort: 8080, hostIP: 127.0.0.1}
  vip: Auto # or None: clients choose a task themselves
  aliases: [all, every_field] # more names at which tasks find the service; none
  taskAliases: [peers] # names that resolve to the tasks, not to the virtual IP; none
  publishUnready: true # names of tasks resolve before these are ready; false
  affinity: ClientIP # each client keeps its task; None
  networks: [default, examples] # tasks reach each other only if they share a network; default
  resources:
    limits: {cpu: 500m, memory: 64Mi, pids: 100, disk: 500Mi} # none
    reservations: {cpu: 50m, memory: 16Mi, pids: 10} # what a node must have available; none
  restart:
    policy: Always # or OnFailure or Never
    delay: 1s # before the first restart; doubled after each consecutive failure
    maxDelay: 1m # the longest delay
    maxAttempts: 10 # consecutive failures before the task is given up and replaced; unlimited
    window: 10s # a task that has run this long was healthy
  readiness: # when a task gets connections; as soon as its process runs
    http: {path: /healthz, port: 8080} # or tcp: {port: 8080}
    interval: 5s # between two checks; more often until the first success
    timeout: 2s # for an answer
    retries: 3 # failures in a row until a task that was ready is not
    startPeriod: 30s # after the start, during which failures are not reported
  startup: # must succeed once before the other checks begin, or the task is restarted
    exec: {command: [/hello, -ask, "8080"]} # or grpc: {port: 9000}; or image: true, its HEALTHCHECK
  liveness: # the task is restarted after repeated failures
    tcp: {port: 8080}
  preStop: {exec: {command: [/hello, -ask, "8080"]}} # runs in the task before its stop signal; nothing
  stopSignal: SIGTERM # the image's
  stopGracePeriod: 5s # before the task is killed; 10s
  readOnlyRootFilesystem: true # false
  mounts: # volumes, secrets, configs, memory and host paths in the task's file system; none
    - {path: /cache, tmpfs: {size: 16Mi}} # more: warrenctl explain service.spec.mounts
  initContainers: # run to completion, one after the other, before a task starts; none
    - {name: prepare, args: [-exit, "0"]} # more: warrenctl help services
  sidecars: # start before each task and stop after it, in the same network; none
    - {name: side, args: [-stop-slow, "10ms"], env: {PORT: 9090}, limits: {memory: 32Mi}, capabilities: {drop: [ALL]}, tty: true}
  dependsOn: [{service: base, condition: Started}] # services that must be present first; none
  init: true # a small first process that forwards signals and reaps zombies; false
  shmSize: 128Mi # of /dev/shm; 64Mi
  ulimits: {nofile: 16384, nproc: {soft: 500, hard: 1000}} # 524288 open files, and the node's limits for the rest
  capabilities: {add: [NET_ADMIN], drop: [MKNOD]} # relative to Docker's default set; more: warrenctl help devices
  sysctls: {net.core.somaxconn: 1024} # kernel settings that each task has for itself; the kernel's
  extraHosts: {db.example.org: 10.1.2.3, node: host-gateway} # for /etc/hosts; host-gateway is the node
  dns: {nameservers: [9.9.9.9], searches: [example.org], options: [ndots:2]} # replaces the node's server, which knows all services by name
  tty: true # allocates a terminal; false
  stdin: true # keeps standard input open without data; false
  allowPrivilegeEscalation: true # with false, sudo, su and ping gain no privileges
  labels: {team: examples} # of the tasks: warrenctl get tasks -l team=examples
---
apiVersion: warren.io/v1
kind: Secret
metadata: {name: examples-registry}
spec:
  stringData: {registry: registry.example.org, username: anna, password: correct horse}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: base}
spec: {image: "warren.io/hello:1"}
