# Makes the cluster follow a git repository, so that a push deploys. Replace the URL with that of your repository.
# See: warrenctl help gitops
apiVersion: warren.io/v1
kind: GitSource
metadata:
  name: site
spec:
  url: https://git.example.org/shops.git
  ref: main # a branch, a tag, a commit, or a version range
  path: sites/north # the directory that holds the manifests
  prune: true # delete objects that a later commit removes
  windows: # apply changes only on weekday nights
    - {days: [Mon-Fri], from: "22:00", to: "05:00"}
  timeZone: Europe/Berlin
  # credentials: shops-login # for a private repository: a Secret with the keys username and password
