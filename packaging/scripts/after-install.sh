#!/bin/sh
# Runs after an installation (deb: configure, the former version or nothing;
# rpm: 1) and after an upgrade (rpm: 2 and more).
set -e
case "$1" in
configure) if [ -n "$2" ]; then upgrade=1; else upgrade=; fi ;;
[0-9]*) if [ "$1" -gt 1 ]; then upgrade=1; else upgrade=; fi ;;
*) exit 0 ;; # dpkg takes back something that failed
esac

# systemd's tools do it by the files of the package; without them it is done here.
if ! getent passwd consul >/dev/null; then
	if command -v systemd-sysusers >/dev/null; then
		systemd-sysusers /usr/lib/sysusers.d/consul.conf
	else
		useradd --system --user-group --home-dir /var/lib/consul --no-create-home \
			--shell /usr/sbin/nologin --comment "Consul agent" consul
	fi
fi
# Only what is missing is made: owners, groups and modes that an operator has changed
# stay. What belongs to root:root is new, and the agent must be able to read it.
for dir in /var/lib/consul /var/lib/consul-snapshots /var/lib/consul-identity; do
	[ -d "$dir" ] || install -d -m 0700 -o consul -g consul "$dir"
done

# Put back what before-install-rpm.sh has noted. The file comes first, while only root can replace it by a link.
notes=/run/consul-rpm
if [ -n "$upgrade" ] && [ -s $notes/directory ]; then
	reset="$(stat -L -c '%u %a' /etc/consul.d) $(stat -c '%u:%g %A %h' /etc/consul.d/agent.hcl 2>/dev/null || true)"
	if [ "$reset" = '0 750 0:0 -rw-r----- 1' ] && read -r owner mode kind _ <$notes/file && [ "$kind" = regular ]; then
		chown "$owner" /etc/consul.d/agent.hcl
		chmod "$mode" /etc/consul.d/agent.hcl
	fi
	read -r owner mode <$notes/directory
	chown "$owner" /etc/consul.d
	chmod "$mode" /etc/consul.d
fi
[ ! -d $notes ] || rm -r $notes

# share FILE lets the agent read a file that belongs to root:root.
share='[ "$(stat -L -c %U:%G "$1")" = root:root ] || exit 0; chgrp consul "$1"; [ -n "$upgrade" ] || chmod g+rX "$1"'
# share_exactly PATH is share for a path that the agent's user may be able to replace, even while this script runs. It opens the
# file, checks that no link has led elsewhere, and changes the open file. The timeout ends the wait for a pipe.
share_exactly() {
	[ ! -f "$1" ] || timeout 5 sh -ec 'exec 3<"$1"; open=/proc/self/fd/3
		[ "$(readlink $open)" = "$1" ] && [ -f $open ] && [ "$(stat -L -c %h $open)" = 1 ] || exit 0
		set -- $open; '"$share" - "$1" || echo "the agent may be unable to read $1: check its owner and mode" >&2
}
export upgrade
if config=$(realpath -e /etc/consul.d); then
	sh -ec "$share" - "$config"
	case $(stat -c '%u %A' "$config") in
	'0 '?????-??-?) only_root=1 ;; # nobody else may write
	*) only_root= ;;
	esac
	for file in "$config"/*.hcl "$config"/*.json; do
		if [ -z "$only_root" ]; then
			share_exactly "$file"
		elif [ -L "$file" ]; then # root has made this link, but maybe not the ones behind it
			share_exactly "$(cd "$config" && realpath -ms -- "$(readlink "$file")")"
		elif [ -e "$file" ]; then
			sh -ec "$share" - "$file"
		fi
	done
fi

# try_restart UNIT restarts a running unit with SIGUSR2. Before version 244, systemd ignores RestartKillSignal and sends SIGTERM, on which
# an agent leaves its cluster. The script then sends the signal itself, and waits for the exit, because a second signal forces it.
try_restart() {
	pid=$(systemctl show --property=MainPID --value "$1")
	if [ "${pid:-0}" = 0 ] || [ -n "$(systemctl show --property=RestartKillSignal --value "$1")" ]; then
		systemctl try-restart "$1"
		return
	fi
	systemctl kill --kill-who=main --signal=SIGUSR2 "$1" || true # it may have ended
	tries=600 # a minute, as TimeoutStopSec
	while [ $((tries -= 1)) -gt 0 ] && [ "$(systemctl show --property=MainPID --value "$1")" = "$pid" ]; do sleep 0.1; done
	systemctl restart "$1"
}

# restart UNIT restarts a running agent. Release 0.1.0 ignores the unit's restart signal,
# so that systemd would kill it after a minute. Its binary lacks the signal's log line.
restart() {
	pid=$(systemctl show --property=MainPID --value "$1")
	if [ "${pid:-0}" != 0 ] && ! grep -qaF 'Stopping for a restart' "/proc/$pid/exe"; then
		systemctl stop "$1" && systemctl start "$1"
	else
		try_restart "$1"
	fi
}

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	if [ -n "$upgrade" ]; then
		systemctl try-restart consul-resolver.service || echo "consul-resolver did not restart: see journalctl -u consul-resolver" >&2
		/usr/bin/consul resolver convert || echo 'the resolver stays as it was: "consul doctor" has advice' >&2
		# A server that restarts says so to the others, and answers DNS from what it
		# has saved. Agents restart one after the other, each when the one before is
		# ready; servers of one datacenter on several machines are upgraded likewise.
		instances=$(systemctl list-units --plain --no-legend --state=active,activating,reloading 'consul@*.service' | cut -d ' ' -f 1)
		for unit in consul.service $instances; do
			restart "$unit" || echo "$unit did not restart: see journalctl -u $unit" >&2
		done
		if systemctl is-active --quiet consul-mesh.service; then
			systemctl reload consul-mesh.service || echo "consul-mesh did not reload: see journalctl -u consul-mesh" >&2
		fi
		if systemctl is-active --quiet consul-address.service; then
			try_restart consul-address.service || echo "consul-address did not restart: see journalctl -u consul-address" >&2
		fi
		# The new proxy takes over the listeners, and the old one finishes its connections.
		if systemctl is-active --quiet consul-proxy.service; then
			systemctl reload consul-proxy.service || echo "consul-proxy did not reload: see journalctl -u consul-proxy" >&2
		fi
	fi
fi
if [ -z "$upgrade" ]; then
	echo "consul is installed. Start a secure cluster with \"consul init\", or join one with \"consul enroll\"."
	echo "Or edit /etc/consul.d/agent.hcl, and run: systemctl enable --now consul. Unchanged, it starts a server that only this machine reaches."
fi
