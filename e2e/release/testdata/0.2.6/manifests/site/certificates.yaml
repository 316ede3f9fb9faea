# HTTPS with certificates that the cluster obtains and renews. Replace the host names with your own.
# See: warrenctl help certificates
apiVersion: warren.io/v1
kind: Service
metadata:
  name: counter
spec:
  image: warren.io/hello:1
  ports:
    - port: 8080
---
apiVersion: warren.io/v1
kind: Ingress
metadata:
  name: counter
spec:
  rules:
    - {host: counter.example.org, service: counter}
    - {host: "*.counter.lan", service: counter}
  tls:
    # From Let's Encrypt, for a public name that you own. This accepts its terms of service.
    - issuer: ACME
      hosts: [counter.example.org]
      acme: {email: ops@example.org}
    # From the cluster's own certificate authority, for all other hosts. Clients must trust the certificate that
    # `warrenctl certificate authority` prints.
    - issuer: Internal
