#!/usr/bin/env bash
# Runs a command where Nomad can make bridges and allocations. The caller provides the network namespace. Tasks end with the command.
set -euo pipefail
[ $$ = 1 ] || exec unshare -m -p --fork --kill-child --mount-proc "$0" "$@"
mount -t tmpfs none /run     # the network namespaces of allocations
mount -t tmpfs none /var/lib # the addresses that the CNI plugins have leased
{ cat /etc/passwd && echo 'consul-sidecar:x:64123:0::/:/usr/sbin/nologin'; } >/run/passwd # the user of docs/guides/nomad.md
mount --bind /run/passwd /etc/passwd
ip link add eth0 type bridge # the machine's address, at which Nomad maps the ports of sidecars
ip address add 192.0.2.1/24 dev eth0
ip link set eth0 up
"$@" # without exec: this shell reaps the executors that Nomad leaves behind
