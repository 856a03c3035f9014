# Packages of what `make install` installs; `make packages` sets the variables.
name: mars
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none
section: admin
priority: optional
maintainer: MARS in userspace <mars@localhost>
description: |
  replication of block devices for disaster recovery and high availability
  Writes are logged on the primary and replayed in order on any number of
  secondaries, over any distance. Replication is asynchronous by default.
license: Apache-2.0
recommends: [kmod]
rpm:
  buildhost: localhost # the name of the machine would change the checksum
contents:
  - {src: "${STAGE}/usr", dst: /usr, type: tree, expand: true}
  - {src: "${STAGE}/etc/mars/marsd.conf", dst: /etc/mars/marsd.conf, type: "config|noreplace", expand: true}
  - {src: "${STAGE}/etc/prometheus/mars/mars_alerts.yml", dst: /etc/prometheus/mars/mars_alerts.yml, type: "config|noreplace", expand: true}
  - {src: "${STAGE}/etc/grafana/dashboards/mars/mars.json", dst: /etc/grafana/dashboards/mars/mars.json, type: "config|noreplace", expand: true}
  - {src: "${STAGE}/etc/libvirt/hooks/qemu.d/mars", dst: /etc/libvirt/hooks/qemu.d/mars, expand: true}
  - {dst: /etc/mars, type: dir, file_info: {mode: 0700}}
  - {dst: /etc/mars/checks, type: dir, file_info: {mode: 0755}}
  - {dst: /etc/mars/drills, type: dir, file_info: {mode: 0755}}
  - {dst: /mars, type: dir, file_info: {mode: 0700}}
scripts:
  preinstall: packaging/scripts/preinstall.sh
  postinstall: packaging/scripts/postinstall.sh
  preremove: packaging/scripts/preremove.sh
  postremove: packaging/scripts/postremove.sh
