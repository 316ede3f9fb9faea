# Settings of the Warren node on this machine. Each is a flag of `warren run`, by its name; `warren run --help` has the defaults.
# Flags and variables go before this file. To use a change: systemctl restart warren. Tasks go on meanwhile.
# An upgrade leaves this file alone; /usr/share/warren/config.yaml lists the settings of the installed version.

# The name of this node, once for all; by default the name of the machine.
#node-name: shop-1

# Other machines join, and laptops log in, at this address. A port alone listens at all addresses.
#listen: :7070

# Where other machines reach it, if that is not detected: behind NAT, or with several addresses.
#advertise: 192.0.2.1:7070

# More addresses of managers to try, for when all of them have moved.
#managers: [192.0.2.2:7070]

# Connect the cluster to a relay, with the token that `warrenctl site add` has printed. It is applied once, and is a
# secret: make this file readable only by root, or remove the line once the site is connected.
# With an enrollment token from `warrenctl site token`, a blank machine waits for its approval instead.
#relay-token: ""

# Apply the manifests in this directory at each boot and whenever they change.
#manifests: /etc/warren/manifests

# What happens to manifests whose services do not run within this time: Rollback or Hold.
#manifests-on-failure: Rollback
#manifests-health-timeout: 10m

# The Secret with the age key for manifests that SOPS has encrypted.
#manifests-decryption: site-key

# Apply the signed bundles that appear in this directory, or on a stick that is mounted there.
#bundles: /media

# Import the image archives in this directory.
#images: /var/lib/warren-images

# Remove unused pulled images of a minimum age when the disk is fuller than the first percentage, down to the second.
#image-gc-high: 85
#image-gc-low: 75
#image-gc-min-age: 10m

# Keep so many recent unused images of each repository, and remove older ones even if imported.
# 0 limits only those fetched for tasks.
#image-gc-keep: 0

# Keep the logs of removed tasks for this long, and up to this size in all.
#kept-logs-age: 168h
#kept-logs-size: 256Mi

# On ext4, keep volumes in an image file of this size, for fast snapshots and enforced sizes: warrenctl help storage
#volume-pool: 20Gi

# With off, stop no task when memory or disk runs out: warrenctl help shortages
#eviction: auto

# Tasks may mount these directories of the machine, and ask for these devices.
#allow-host-path: [/srv]
#device: [serial=/dev/ttyUSB0]

# Fetch images from here first, and not faster than this.
#registry-mirror: [docker.io=https://mirror.example:5000]
#pull-rate: 2Mi
#pull-parallel: 3
#pull-window: 01:00-05:00

# Logins for registries, in the format of Docker's config.json, and more certificate authorities to trust.
#registry-credentials: /etc/warren/registries.json
#registry-ca: /etc/warren/registry-ca.pem

# Write an encrypted backup here each day if something has changed. The passphrase is the first line of a file that you create.
#backup-dir: /var/backups/warren
#backup-passphrase-file: /etc/warren/backup-passphrase
#backup-every: 24h
#backup-keep: 7

# The file with the unlock key of the cluster, if you keep it apart from the data.
#unlock-key-file: /etc/warren/unlock.key

# The public keys of those who sign releases. Without one, the node refuses upgrades: warrenctl help releases
#release-keys: /etc/warren/release-keys

# The UDP port of the tunnels to other nodes, where a router forwards it from, and when the node replaces its key for them.
#mesh-port: 7072
#mesh-endpoint: [192.0.2.1:7072]
#mesh-key-age: 720h

# This file wins over the cluster's settings. Take none of these, or with all none at all: warrenctl help settings
#lock-settings: [allow-host-path, device]

# IPv6 addresses are often public, so read this first: warrenctl help networking
#ipv6-publish: false
#ipv6-outbound: false

# Let other machines reach tasks and virtual IPs, and not only published ports: warrenctl help networking
#direct-access: false

# The published ports that are open whatever the firewall says: none, all, or earlier for those from before release 0.2.7
#bypass-firewall: earlier

# The ports of the ingress, open only while an Ingress selects this node: warrenctl help ingress
#ingress-http-port: 80
#ingress-https-port: 443
#ingress-address: 192.0.2.1

# The networks of tasks and of services. They are for a new cluster; later, use: warrenctl edit cluster
#task-network: 10.0.0.0/16
#service-network: 10.1.0.0/16

# Serve /healthz, /readyz and /metrics at this address, and profiles on the node's socket.
#metrics-listen: 127.0.0.1:9100
#pprof: true

# What warrenctl node reboot runs instead of asking systemd. With none, it is refused.
#reboot-command: none

#log-format: json
#log-level: info

# Where the node keeps its state and its sockets. Nothing is moved: in another data directory there is a new node.
#data-dir: /var/lib/warren
#run-dir: /run/warren

# Use this containerd instead of the built-in one.
#containerd: /run/containerd/containerd.sock
