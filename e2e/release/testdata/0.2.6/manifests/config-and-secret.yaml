# A service that reads a Config as files, and a Secret as a file and as a variable. See: warrenctl help secrets
apiVersion: warren.io/v1
kind: Config
metadata:
  name: menu
spec:
  data:
    menu.txt: |
      soup 4.50
      bread 1.20
---
# This file holds the password in plain text. For a real one, use `warrenctl create secret` or encrypt the file with SOPS.
apiVersion: warren.io/v1
kind: Secret
metadata:
  name: kitchen
spec:
  stringData:
    password: correct horse
---
apiVersion: warren.io/v1
kind: Service
metadata:
  name: kitchen
spec:
  image: warren.io/hello:1
  args: [-follow, /etc/kitchen/menu.txt] # the demo image logs this file, and again at each SIGHUP
  env:
    PASSWORD: {secret: kitchen, key: password}
  mounts:
    - {path: /etc/kitchen, config: menu, onChange: Signal} # when the Config changes, send SIGHUP instead of replacing the task
    - {secret: kitchen} # creates /run/secrets/kitchen/password
