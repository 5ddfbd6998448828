#!/bin/sh
# Runs before a removal (deb: remove; rpm: 0) and before an upgrade, during which
# the agents go on.
set -e
case "$1" in
remove | 0)
	if [ -d /run/systemd/system ]; then
		# They may never have been enabled. The template stands for all of its instances.
		systemctl --no-reload disable consul.service consul@.service consul-mesh.service consul-proxy.service consul-address.service || true
		systemctl stop consul.service 'consul@*.service' consul-mesh.service consul-proxy.service consul-address.service || true
		[ ! -e /sys/class/net/consul-ready ] || ip link delete consul-ready || true
	fi
	/usr/bin/consul resolver off || echo "the machine's resolver may still ask the agent: see /etc/resolv.conf and resolvectl" >&2
	;;
esac
