# A service that reads Docker's API. apply rejects it unless the cluster grants it the socket:
#   warrenctl cluster set docker-socket=log-viewer:all
apiVersion: warren.io/v1
kind: Service
metadata: {name: log-viewer}
spec:
  image: warren.io/hello:1
  dockerSocket: /var/run/docker.sock # where the task finds the socket. Default: it has none
  dockerLabels: {caddy.tls: ""} # labels that the socket shows and no annotation can have, such as empty ones
