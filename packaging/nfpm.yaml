# The .deb and the .rpm. scripts/stage.sh lays out STAGE, and scripts/packages.sh sets the variables.
name: consul
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none
section: net
priority: optional
maintainer: The consul maintainers <maintainers@consul.internal>
vendor: consul
homepage: https://consul.internal
license: MPL-2.0
description: |
  DNS-first service discovery
  One program: tell it in HCL which services live on a machine and how to check
  them, and ask anything that speaks DNS or HTTP for healthy endpoints, across
  machines and datacenters.
umask: 0o022

contents:
  - {src: "${STAGE}/bin/", dst: /usr/bin/, type: tree, expand: true}
  - {src: "${STAGE}/lib/", dst: /usr/lib/, type: tree, expand: true}
  - {src: "${STAGE}/share/", dst: /usr/share/, type: tree, expand: true}
  # after-install.sh gives these two to the group consul, once that exists.
  - dst: /etc/consul.d
    type: dir
    file_info: {mode: 0750}
  - src: ${STAGE}/share/consul/samples/agent.hcl
    dst: /etc/consul.d/agent.hcl
    type: config|noreplace
    expand: true
    file_info: {mode: 0640}

scripts:
  postinstall: scripts/after-install.sh
  preremove: scripts/before-remove.sh
  postremove: scripts/after-remove.sh

overrides:
  deb:
    # kill, for reloads, is procps there and util-linux here.
    depends: [passwd, procps]
    recommends: [ca-certificates, iproute2]
    suggests: [bind9-dnsutils, nftables]
  rpm:
    scripts:
      preinstall: scripts/before-install-rpm.sh
    depends: [shadow-utils, util-linux]
    recommends: [ca-certificates, iproute]
    suggests: [bind-utils, nftables]
rpm:
  group: System Environment/Daemons
  summary: DNS-first service discovery
  buildhost: localhost # the default would differ between two builds
