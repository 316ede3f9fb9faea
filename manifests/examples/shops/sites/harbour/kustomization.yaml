resources: [../../base]
values: [site.env, secrets.env]
patches:
  - path: till.yaml
  - path: office.yaml
