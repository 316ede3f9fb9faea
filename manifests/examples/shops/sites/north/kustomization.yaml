resources: [../../base]
values: [site.env, secrets.env]
