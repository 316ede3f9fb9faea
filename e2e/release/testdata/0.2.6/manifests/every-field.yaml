# A service that sets every field, except those in shared-network.yaml, site/platform.yaml, ../devices and ../privileged.
# Only image is required. The full reference is: warrenctl help fields
apiVersion: warren.io/v1
kind: Service
metadata:
  name: complete
  labels: {purpose: example} # labels of the service: warrenctl get services -l purpose=example
spec:
  image: warren.io/hello:1 # [host[:port]/]name[:tag][@sha256:digest]
  imageCredentials: examples-registry # a Secret with the login for the registry. Default: the node's login
  command: [/hello] # replaces the image's entrypoint
  args: ["-stop-slow", "100ms"] # replaces the image's command
  env: # added to the image's environment; a list of NAME=value works too
    GREETING: Every field is set here
    QUEUE_LENGTH: 100
  envFrom: [{name: NODE, field: Node.Name}] # variables from Secrets, Configs and the task itself
  expandEnv: true # expands $(NAME) in command, args and env. Default: false
  envTemplates: true # replaces {{.Node.Hostname}}, {{.Task.Slot}} and the like in env. Default: false
  workingDir: /tmp # Default: that of the image
  user: "1000" # name, uid, name:group or uid:gid. Default: that of the image
  runAsGroup: 1000 # the primary group. Default: that of the user
  runAsNonRoot: true # rejects a task that would run as root. Default: false
  supplementalGroups: [20] # additional groups, by name or number
  fsGroup: 2000 # the volumes that the task writes are changed to this group
  hostname: complete # Default: the name of the task
  hostnameOrdinal: true # appends the number of the replica, as in complete-0. Default: false
  domainname: example.org # the domain that hostname -f prints
  mode: Replicated # or Global, which runs one task on every node
  replicas: 1
  placement: # Default: any node with enough resources
    constraints: [node.role exists] # a node must match all of them; see: warrenctl help placement
    spread: [node.labels.rack] # spreads the tasks evenly over the values of this label
    maxPerNode: 3 # the most tasks of this service on one node. Default: no limit
  update: {minHealthyTime: 10s} # how long a new task must be ready before the old one stops. Default: 10s, or 500ms with a readiness check
  priority: 10 # tasks with a lower one give way when nodes lack room. Default: 0
  eviction: Auto
  nodeLoss: {after: 1m, action: Reschedule} # how long a node must be down before its tasks are replaced. Default: at once
  ports: # the ports at the service's virtual IP
    - {port: 80, targetPort: 8080, protocol: TCP, publish: Cluster, hostPort: 8088} # see: warrenctl help networking
  nodePorts: # published on one address, as a range, or with a number that the cluster chooses
    - {targetPort: 8080, hostIP: 127.0.0.1}
  vip: Auto # or None, so that the name resolves to the tasks and clients choose one
  aliases: [all, every_field] # additional DNS names of the service
  taskAliases: [peers] # DNS names that resolve to the tasks instead of the virtual IP
  publishUnready: true # the names of tasks resolve before the tasks are ready. Default: false
  affinity: ClientIP # each client keeps reaching the same task. Default: None
  networks: [default, examples] # tasks reach each other only if they share a network. Default: [default]
  egress: # what the tasks may reach outside the cluster. Default: everything
    mode: Report # only record what Enforce would refuse. Default: Enforce
    allow:
      - {to: 192.168.1.0/24, except: [192.168.1.1], ports: [502, 8000-8100, 123/udp, icmp]}
      - {to: erp.example.com, ports: [443]}
  resources:
    limits: {cpu: 500m, memory: 64Mi, pids: 100, disk: 500Mi} # Default: no limits
    reservations: {cpu: 50m, memory: 16Mi, pids: 10, disk: 50Mi} # what a node must have available. Default: nothing
    cpuset: "0" # the processors on which it may run. Default: all
    cpuShares: 512 # its weight under contention. Default: 1024 for each reserved core
  restart:
    policy: Always # or OnFailure or Never
    delay: 1s # the wait before the first restart; it doubles with each consecutive failure
    maxDelay: 1m # the longest wait
    maxAttempts: 10 # consecutive failures before the task is given up and replaced. Default: no limit
    window: 10s # a task that has run this long counts as healthy
  readiness: # decides when a task gets connections. Default: as soon as its process runs
    http: {path: /healthz, port: 8080} # or tcp: {port: 8080}
    interval: 5s # the time between checks; they are more frequent until the first success
    timeout: 2s # the time that one check may take
    retries: 3 # consecutive failures after which a ready task becomes unready
    startPeriod: 30s # the time after the start during which failures do not count
  startup: # must succeed once before the other checks begin, or the task is restarted
    exec: {command: [/hello, -ask, "8080"]} # or grpc: {port: 9000}, or image: true for the image's HEALTHCHECK
  liveness: # the task is restarted after repeated failures
    tcp: {port: 8080}
  updateLock: {timeout: 30m} # updates and reboots wait while /run/updates/lock exists. Default: none
  preStop: {exec: {command: [/hello, -ask, "8080"]}} # runs in the task before it gets its stop signal
  stopSignal: SIGTERM # Default: that of the image
  stopGracePeriod: 5s # the time until the task is killed. Default: 10s
  readOnlyRootFilesystem: true # Default: false
  mounts: # Volumes, Secrets, Configs, tmpfs and host paths
    - {path: /cache, tmpfs: {size: 16Mi}} # see: warrenctl explain service.spec.mounts
  initContainers: # run to completion, one after the other, before the task starts
    - {name: prepare, args: [-exit, "0"]} # see: warrenctl help services
  sidecars: # start before each task and stop after it, in the same network namespace
    - {name: side, args: [-stop-slow, "10ms"], env: {PORT: 9090}, limits: {memory: 32Mi}, capabilities: {drop: [ALL]}, tty: true}
  dependsOn: [{service: base, condition: Started}] # services that must be up first
  init: true # runs a small init process that forwards signals and reaps zombies. Default: false
  shmSize: 128Mi # the size of /dev/shm. Default: 64Mi
  ulimits: {nofile: 16384, nproc: {soft: 500, hard: 1000}} # Default: 524288 open files, and the node's limits for the rest
  capabilities: {add: [NET_ADMIN], drop: [MKNOD]} # relative to Docker's default set; see: warrenctl help devices
  sysctls: {net.core.somaxconn: 1024} # kernel settings for this task only
  extraHosts: {db.example.org: 10.1.2.3, node: host-gateway} # entries of /etc/hosts; host-gateway is the node
  dns: {nameservers: [9.9.9.9], searches: [example.org], options: [ndots:2]} # Default: the node's DNS server, which knows all services
  logging: {maxSize: 5Mi, maxFiles: 4, maxRate: 1Mi} # Default: 3 files of 10Mi, and 256Ki per second in the long run
  tty: true # allocates a terminal. Default: false
  stdin: true # keeps standard input open, without data. Default: false
  allowPrivilegeEscalation: true # lets sudo, su and ping gain privileges. Default: false
  labels: {team: examples} # labels of the tasks: warrenctl get tasks -l team=examples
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
spec: {image: "warren.io/hello:1", logging: {disabled: true}} # discards its output
