#!/bin/sh
# Runs after a removal. The data and their owner stay, also when the package is
# purged: what a datacenter knows is not a package's to throw away.
set -e
case "$1" in
remove | purge | 0)
	if [ -d /run/systemd/system ]; then
		systemctl daemon-reload
	fi
	if [ "$1" != remove ] && [ -d /var/lib/consul ]; then
		echo "consul is removed; its data are still in /var/lib/consul, and backups in /var/lib/consul-snapshots (user consul)"
	fi
	if [ "$1" != remove ] && [ -e /var/lib/consul-identity/identity.json ]; then
		echo "this machine is still enrolled: revoke it, and delete /var/lib/consul-identity, /etc/consul.token and /etc/consul.d/enrolment.hcl"
	fi
	;;
esac
