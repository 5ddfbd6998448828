# What is in the packages. scripts/packages.sh prepares STAGE and the variables.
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
  - src: ${STAGE}/consul
    dst: /usr/bin/consul
    expand: true
    file_info: {mode: 0755}
  - src: ${STAGE}/consul-discover
    dst: /usr/bin/consul-discover
    expand: true
    file_info: {mode: 0755}
  - src: ${STAGE}/consul-kubernetes
    dst: /usr/bin/consul-kubernetes
    expand: true
    file_info: {mode: 0755}
  - src: ${STAGE}/units/
    dst: /usr/lib/systemd/system/
    type: tree
    expand: true
  - src: ../systemd/mesh-redirect
    dst: /usr/share/consul/mesh-redirect
    file_info: {mode: 0755}
  - src: routing/*.conf
    dst: /usr/share/consul/routing/
    file_info: {mode: 0644}
  - src: ../systemd/consul.sysusers
    dst: /usr/lib/sysusers.d/consul.conf
    file_info: {mode: 0644}
  - src: ../systemd/consul.tmpfiles
    dst: /usr/lib/tmpfiles.d/consul.conf
    file_info: {mode: 0644}
  # The group is given to the files by the script after the installation, when it
  # exists.
  - dst: /etc/consul.d
    type: dir
    file_info: {mode: 0750}
  - src: ../configs/samples/consul.d/agent.hcl
    dst: /etc/consul.d/agent.hcl
    type: config|noreplace
    file_info: {mode: 0640}
  - src: ../configs/samples/consul.d/*.hcl
    dst: /usr/share/consul/samples/
    file_info: {mode: 0644}
  - src: ../monitoring/alerts.yml
    dst: /usr/share/consul/monitoring/alerts.yml
    file_info: {mode: 0644}
  - src: ../monitoring/dashboard.json
    dst: /usr/share/consul/monitoring/dashboard.json
    file_info: {mode: 0644}
  - src: ${STAGE}/manual/man1/
    dst: /usr/share/man/man1/
    type: tree
    expand: true
  - src: ${STAGE}/manual/bash-completion/completions/consul
    dst: /usr/share/bash-completion/completions/consul
    expand: true
    file_info: {mode: 0644}
  - src: ${STAGE}/manual/fish/vendor_completions.d/consul.fish
    dst: /usr/share/fish/vendor_completions.d/consul.fish
    expand: true
    file_info: {mode: 0644}
  - src: ${STAGE}/manual/zsh/site-functions/_consul
    dst: /usr/share/zsh/vendor-completions/_consul
    expand: true
    packager: deb
    file_info: {mode: 0644}
  - src: ${STAGE}/manual/zsh/site-functions/_consul
    dst: /usr/share/zsh/site-functions/_consul
    expand: true
    packager: rpm
    file_info: {mode: 0644}
  - src: ../LICENSE
    dst: /usr/share/doc/consul/copyright
    file_info: {mode: 0644}
  - src: ../CHANGELOG.md
    dst: /usr/share/doc/consul/CHANGELOG.md
    file_info: {mode: 0644}
  - src: ../ARCHITECTURE.md
    dst: /usr/share/doc/consul/ARCHITECTURE.md
    file_info: {mode: 0644}
  - src: ../CONTRIBUTING.md
    dst: /usr/share/doc/consul/CONTRIBUTING.md
    file_info: {mode: 0644}
  - src: ../SECURITY.md
    dst: /usr/share/doc/consul/SECURITY.md
    file_info: {mode: 0644}
  - src: ../docs/*.md # as they stand here, so that their links lead where they should
    dst: /usr/share/doc/consul/docs/
    file_info: {mode: 0644}
  - src: ../docs/service.png
    dst: /usr/share/doc/consul/docs/service.png
    file_info: {mode: 0644}
  - src: ../docs/reference/*.md
    dst: /usr/share/doc/consul/docs/reference/
    file_info: {mode: 0644}

scripts:
  postinstall: scripts/after-install.sh
  preremove: scripts/before-remove.sh
  postremove: scripts/after-remove.sh

overrides:
  deb:
    # kill, for reloads, is procps there and util-linux here.
    depends: [passwd, procps]
    recommends: [ca-certificates]
    suggests: [bind9-dnsutils, nftables, iproute2]
  rpm:
    depends: [shadow-utils, util-linux]
    recommends: [ca-certificates]
    suggests: [bind-utils, nftables, iproute]
rpm:
  group: System Environment/Daemons
  summary: DNS-first service discovery
