name: warren
arch: ${GOARCH}
version: ${VERSION}
version_schema: none
section: admin
maintainer: ${MAINTAINER}
description: |
  Runs containers on a few machines at the edge.
  One program holds the cluster's state, the container runtime and the
  controllers.
license: Apache-2.0
contents:
  - {src: "${STAGE}/usr", dst: /usr, type: tree, expand: true}
  # rpm keeps an edited file without asking, and would put it aside if a new version did not list it. For the .deb see setup.
  - {src: hack/package/config.yaml, dst: /etc/warren/config.yaml, type: config|noreplace, packager: rpm, file_info: {mode: 0644}}
  - {src: hack/package/tmpfiles.conf, dst: /usr/lib/tmpfiles.d/warren.conf, packager: rpm, file_info: {mode: 0644}}
  - {src: hack/package/needrestart.conf, dst: /etc/needrestart/conf.d/warren.conf, type: config, file_info: {mode: 0644}}
  - {src: hack/package/lintian-overrides, dst: /usr/share/lintian/overrides/warren, packager: deb, file_info: {mode: 0644}}
  - {dst: /etc/warren/manifests, type: dir}
rpm:
  buildhost: localhost # the same on every machine
overrides:
  deb: {depends: [ca-certificates, passwd]}
  rpm: {depends: [ca-certificates]}
scripts:
  postinstall: hack/package/postinstall
  preremove: hack/package/preremove
  postremove: hack/package/postremove
