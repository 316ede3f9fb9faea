# A service that every node serves on port 80 under a host name. Try: curl -H 'Host: welcome.example.org' http://localhost/
apiVersion: warren.io/v1
kind: Service
metadata:
  name: welcome
spec:
  image: warren.io/hello:1
  replicas: 2
  ports: [{port: 80, targetPort: 8080}]
  readiness: {http: {path: /healthz, port: 8080}}
---
apiVersion: warren.io/v1
kind: Ingress
metadata:
  name: welcome
spec:
  rules:
  - {host: welcome.example.org, service: welcome}
  - host: welcome.example.org
    path: /staff
    service: welcome
    allow: {addresses: [127.0.0.1, 192.168.0.0/16]}
    # basicAuth: {secret: staff} # a Secret with an htpasswd file under the key auth
    # forwardAuth: {service: login, path: /verify, copyHeaders: [Remote-User]}
    redirect: {regex: /staff$, to: /staff/}
    rewrite: {stripPrefix: /staff}
    requestHeaders: {remove: [Authorization]}
    stickyCookie: {name: welcome-task, httpOnly: true}
    responseHeaders: {set: {X-Frame-Options: DENY}}
  accessLog: true # warrenctl node logs NODE --ingress welcome
  # trustedProxies: [192.168.1.2] # a load balancer in front of the nodes
  # tls: [{secret: welcome}] # HTTPS with a Secret that has tls.crt and tls.key; for issuers see: warrenctl help certificates
  # nodes: {constraints: [node.labels.edge == true]} # serve the rules on these nodes only
