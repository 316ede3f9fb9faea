# The features from which TestPromises draws its applications. hack/design/simulation.md explains how to add one.
#
#   group        features of one group exclude each other; so do those that the API refuses together
#   needs        features that come with it
#   ways         the ways in with which it can be used; default: all
#   alone        two processes of one replica must never run at once, unless the application has "start first"
#   data         its processes write data that outlives them
#   service      is merged into the spec of the service; lists are joined, and null takes a field away
#   annotations  are those of the service
#   objects      are further manifests; those of one name are merged
#   source       is merged into the spec of the GitSource
#
# $name is the application, $service its service, $version its version, and $index its number from 1.
# A string of digits that begins with # is a number.

- {name: by apply, group: way, ways: [apply]}
- {name: by git, group: way, ways: [git]}
- {name: by kiosk, group: way, ways: [kiosk]}
- {name: by bundle, group: way, ways: [bundle]}
- {name: source holds, ways: [git, kiosk, bundle], source: {onFailure: Hold}}
- {name: source in its repository, ways: [git], source: {ref: main, path: site, interval: 5m}}

- {name: stop first, group: order, alone: true, service: {update: {order: StopFirst}}}
- {name: start first, group: order, service: {update: {order: StartFirst}}}
- {name: blue-green, group: order, service: {update: {strategy: BlueGreen, standby: 30s}}}
- {name: canary, needs: [replicas], service: {update: {strategy: Canary, steps: [{percent: 50, pause: 40s}]}}}
- {name: update at a pace, service: {update: {parallelism: 2, delay: 5s, minHealthyTime: 15s, maxFailureRatio: 0.1}}}
- {name: forward only, group: failure, service: {update: {forwardOnly: true}}}
- {name: pause on failure, group: failure, service: {update: {failureAction: Pause}}}
- {name: update lock, service: {updateLock: {timeout: 4m}}}

- {name: no check, group: check, service: {readiness: null}}
- name: all checks
  group: check
  service:
    readiness: {interval: 5s, timeout: 2s, retries: 3, startPeriod: 30s}
    startup: {grpc: {port: 9000, service: health}}
    liveness: {http: {path: /, port: 80, tls: true, headers: {Accept: text/plain}}}
- name: restart limit
  service: {restart: {policy: OnFailure, delay: 2s, maxDelay: 20s, maxAttempts: 2, window: 15s}}
- name: slow stop
  service: {stopGracePeriod: 50s, stopSignal: SIGINT, preStop: {exec: {command: [flush]}}}
- name: init container
  service:
    initContainers:
      - {name: prepare, command: [prepare], args: [-v], env: {A: b}, workingDir: /, user: "1", runAsGroup: 1, runAsNonRoot: true}
- name: sidecar
  service:
    sidecars:
      - name: side
        image: side:1
        envFrom: [{name: NODE, field: Node.Name}]
        expandEnv: true
        limits: {memory: 32Mi}
        mounts: [{path: /cache, tmpfs: {percent: 1}}]
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
        tty: true

- {name: replicas, group: count, service: {replicas: 2}}
- {name: global, group: count, service: {mode: Global}}
- {name: constraint, service: {placement: {constraints: [node.labels.zone == roof]}}}
- {name: spread, service: {placement: {spread: [node.labels.zone], maxPerNode: 1}}}
- {name: reservations, service: {resources: {reservations: {cpu: 500m, memory: 32Mi, pids: 10}}}}
- {name: priority, service: {priority: 5, eviction: Never}}
- {name: keep on node loss, group: loss, service: {nodeLoss: {action: Keep}}}
- {name: wait on node loss, group: loss, service: {nodeLoss: {after: 2m}}}

- name: volume
  group: volume
  alone: true
  data: true
  service: {mounts: [{path: /data, volume: $name, noCopy: true}]}
  objects: [{kind: Volume, metadata: {name: $name}, spec: {retain: Keep}}]
# It has the settings of the first.
- {name: second volume, needs: [volume], service: {mounts: [{path: /log, volume: $name-log}]}}
- name: volume of many writers
  needs: [volume]
  objects: [{kind: Volume, metadata: {name: $name}, spec: {access: ManyWriters}}]
- name: volume on a node
  needs: [volume]
  objects: [{kind: Volume, metadata: {name: $name}, spec: {node: n001}}]
- name: standby
  needs: [volume]
  objects: [{kind: Volume, metadata: {name: $name}, spec: {standby: {every: 10s, node: n002}}}]
  group: standby
- name: automatic failover
  needs: [volume]
  objects: [{kind: Volume, metadata: {name: $name}, spec: {standby: {every: 10s, failover: Automatic, maxLoss: 1m, leaseDuration: 10s}}}]
  group: standby
- name: volume for each replica
  group: volume
  alone: true
  data: true
  service: {mounts: [{path: /data, volume: $name}]}
  objects: [{kind: Volume, metadata: {name: $name}, spec: {perSlot: true}}]
- name: share
  group: volume
  alone: true
  data: true
  service: {mounts: [{path: /data, volume: $name}]}
  objects: [{kind: Volume, metadata: {name: $name}, spec: {driver: NFS, source: "nas:/$name"}}]
- {name: volume of the image, group: volume, alone: true, data: true}
- name: host path
  group: path
  alone: true
  data: true
  service: {mounts: [{path: /files, hostPath: /srv/$name}]}
- name: host path on all nodes
  group: path
  alone: true
  service: {mounts: [{path: /files, hostPath: /srv/$name, sameOnAllNodes: true}]}
- {name: host path to read, group: path, service: {mounts: [{path: /files, hostPath: /srv/$name, readOnly: true}]}}
- name: writable upload
  alone: true
  data: true
  service: {mounts: [{path: /etc/app, config: $name-upload, writable: true}]}
  objects: [{kind: Config, metadata: {name: $name-upload}, spec: {data: {app.conf: "on"}}}]
- {name: saves at its stop, needs: [writable upload]}
- name: scratch space
  service: {mounts: [{path: /scratch, emptyDir: {name: scratch, size: 10Mi}}, {path: /cache, tmpfs: {size: 1Mi}}]}

# Each version needs a key of its own in an object that all applications share.
- name: shared secret
  service:
    env: [{name: PEPPER, secret: shared, key: $name-$version}]
    envFrom: [{secret: shared, key: session, name: SESSION, optional: true}]
- name: shared config
  service:
    mounts: [{path: /etc/shared.conf, config: shared, key: $name-$version, uid: 1, gid: 1, mode: "0440", template: true}]
- name: reloaded files
  service:
    mounts:
      - {path: /etc/reloaded, config: shared, onChange: Signal, signal: SIGUSR1}
      - {secret: shared, onChange: None}
      - {path: /etc/optional, config: absent, optional: true}
    envFrom: [{config: $name-env, prefix: APP_}]
    imageCredentials: login
  objects: [{kind: Config, metadata: {name: $name-env}, spec: {data: {LEVEL: info}}}]

- {name: host network, group: network, alone: true, service: {hostNetwork: true, hostname: "{{.Node.Hostname}}"}} # as in Compose
- name: LAN address
  group: network
  alone: true
  service: {lan: [{address: 192.0.2.1$index/24, parent: eth0, gateway: 192.0.2.1, mac: "02:00:00:00:00:0$index"}]}
- name: namespaces of another service
  group: network
  alone: true
  service: {networkOf: $name-vpn, ipcOf: $name-vpn, pidOf: $name-vpn, ports: null}
  objects: [{kind: Service, metadata: {name: $name-vpn}, spec: {image: "vpn:$version"}}]
- name: published ports
  group: network
  service:
    ports: [{port: 81, targetPort: 8081, protocol: UDP, publish: Cluster, hostPort: "#300$index1"}]
    nodePorts: [{targetPort: 90, hostPort: "#300$index5", hostIP: 127.0.0.1, count: 2, protocol: TCP, publish: Host}]
    affinity: ClientIP
    networks: [default, back]
    aliases: [$name-alias]
- {name: internal, group: network, service: {internal: true}}
- name: egress
  group: egress
  service: {egress: {allow: [{to: 192.0.2.0/24, except: [192.0.2.7], ports: [502]}, {to: erp.example.com}]}}
- {name: egress on report, group: egress, service: {egress: {mode: Report}}}
- name: host name
  service: {hostname: $name, hostnameOrdinal: true, domainname: example.org, taskAliases: [$name-peers], publishUnready: true, vip: None}
- {name: device, alone: true, service: {devices: [{class: serial, count: 1, shared: true, path: /dev/ttyACM0}]}}
- name: device of a sidecar
  alone: true
  service: {sidecars: [{name: reader, image: side:1, devices: [{class: serial}]}]}
- name: privileged
  alone: true
  service: {privileged: true, hostIPC: true, hostPID: true, deviceCgroupRules: ["c 188:* rw"]}
- {name: API socket, alone: true, service: {apiSocket: true}}
- name: controller
  needs: [API socket]
  objects:
    - {apiVersion: custom.warren.io/v1, kind: Camera, metadata: {name: $name}, spec: {fps: 5}}

- {name: compose, group: compose, annotations: {compose.warren.io/mode: standalone}}
- {name: compose for a swarm, group: compose, annotations: {compose.warren.io/mode: swarm}}
- name: compose poller
  group: compose
  alone: true
  annotations: {compose.warren.io/mode: standalone}
  service: {ports: null}

- {name: dependency, group: dependency, service: {dependsOn: [{service: base, condition: Ready}]}}
- {name: optional dependency, group: dependency, service: {dependsOn: [{service: base, optional: true, restart: true}]}}
- name: migration job
  group: migration
  data: true
  service: {dependsOn: [{job: $name-migrate-$version}]}
  objects:
    - {kind: Job, metadata: {name: $name-migrate-$version}, spec: {image: "$name-migrate:$version", backoffLimit: 2}}
- name: migration service
  group: migration
  data: true
  service: {dependsOn: [{service: $name-migrate, condition: Completed}]}
  objects:
    - {kind: Service, metadata: {name: $name-migrate}, spec: {image: "$name-migrate:$version", restart: {policy: OnFailure}}}
- name: migration on the volume
  needs: [volume, standby, migration job]
  objects: [{kind: Job, metadata: {name: $name-migrate-$version}, spec: {mounts: [{path: /data, volume: $name}]}}]
# Nothing says that the application waits for this one. It answers when the migration is done.
- name: slow migration
  group: migration
  data: true
  ways: [git, kiosk, bundle]
  objects:
    - {kind: Job, metadata: {name: $name-migrate-$version}, spec: {image: "$name:$version", args: [migrate]}}
- name: job
  objects:
    - kind: Job
      metadata: {name: $name-job-$version}
      spec:
        image: $name-job:$version
        completions: 2
        parallelism: 2
        activeDeadlineSeconds: 3600
        ttlSecondsAfterFinished: 60
        placement: {constraints: [node.role exists]}
        priority: 1
        eviction: Never
        nodeLoss: {after: 1m}
        networks: [default]
        egress: {allow: [{to: 192.0.2.7}]}
        dependsOn: [{service: base, condition: Started}]
- name: cron job
  objects:
    - kind: CronJob
      metadata: {name: $name-cron}
      spec:
        schedule: "*/2 * * * *"
        timeZone: UTC
        concurrencyPolicy: Forbid
        startingDeadlineSeconds: 60
        successfulJobsHistoryLimit: 1
        failedJobsHistoryLimit: 1
        jobTemplate: {image: "$name-cron:$version"}
- name: cron job on a node
  needs: [cron job]
  objects: [{kind: CronJob, metadata: {name: $name-cron}, spec: {node: n001}}]
- name: internal cron job
  needs: [cron job]
  objects: [{kind: CronJob, metadata: {name: $name-cron}, spec: {jobTemplate: {internal: true}}}]
- name: cron job on the volume
  needs: [volume, volume of many writers, automatic failover, cron job]
  objects: [{kind: CronJob, metadata: {name: $name-cron}, spec: {jobTemplate: {mounts: [{path: /data, volume: $name}]}}}]

# Warren only hands these to the container today.
- name: settings of the process
  service:
    command: [app]
    args: [$(LEVEL)]
    env: [{name: LEVEL, value: info}]
    expandEnv: true
    envTemplates: true
    workingDir: /tmp
    user: "1000"
    runAsGroup: 1000
    runAsNonRoot: true
    fsGroup: 2000
    supplementalGroups: [20]
    resources: {limits: {cpu: 1, memory: 256Mi, pids: 100, disk: 500Mi}, cpuset: "0", cpuShares: 512}
    readOnlyRootFilesystem: true
    allowPrivilegeEscalation: true
    init: true
    shmSize: 128Mi
    ulimits: {nofile: {soft: 1000, hard: 2000}}
    capabilities: {add: [NET_ADMIN]}
    sysctls: {kernel.msgmax: 1024}
    extraHosts: [db.example.org:192.0.2.3]
    dns: {nameservers: [192.0.2.53], searches: [example.org], options: ["ndots:2"]}
    tty: true
    stdin: true
    logging: {maxSize: 5Mi, maxFiles: 4, maxRate: 1Mi}
    labels: {team: shop}
