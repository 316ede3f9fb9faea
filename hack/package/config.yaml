# Settings of the Warren node on this machine. Each is a flag of `warren run`, by its name; `warren run --help` lists them all.
# Flags and variables go before this file. To use a change: systemctl restart warren. Tasks go on meanwhile.

# The name of this node, once for all; by default the name of the machine.
#node-name: shop-1

# Other machines join, and laptops log in, at this address. A port alone listens at all addresses.
#listen: :7070

# Apply the manifests in this directory at each boot and whenever they change.
#manifests: /etc/warren/manifests

# What happens to manifests whose services fail: Rollback or Hold.
#manifests-on-failure: Rollback

# The Secret with the age key for manifests that SOPS has encrypted.
#manifests-decryption: site-key

# Import the image archives in this directory.
#images: /var/lib/warren-images

# Tasks may mount these directories of the machine.
#allow-host-path: [/srv]

# Fetch images from here first, and not faster than this.
#registry-mirror: [docker.io=https://mirror.example:5000]
#pull-rate: 2Mi
#pull-window: 01:00-05:00

# Write an encrypted backup here each day if something has changed.
#backup-dir: /var/backups/warren
#backup-passphrase-file: /etc/warren/backup-passphrase

#log-format: json
