#!/bin/bash
# install.sh [--remove]: installs the files beside this script below PREFIX (default /usr), or removes them again.
# DESTDIR names another root. Configuration and data are never replaced or removed.
set -euo pipefail
umask 022
root=${DESTDIR:+$(realpath -m "$DESTDIR")} prefix=${PREFIX:-/usr}
bin=${BINDIR:-$prefix/bin} tmpfiles=${TMPFILESDIR:-$prefix/lib/tmpfiles.d} config=$root${SYSCONFDIR:-/etc}/consul.d
cd "$(dirname "$0")"
mapfile -t files < <(find bin lib share -type f)

# locate FILE sets target to the place of a file.
locate() {
	case $1 in
	bin/*) target=$bin ;;
	lib/systemd/*) target=${UNITDIR:-$prefix/lib/systemd/system} ;;
	lib/sysusers.d/*) target=${SYSUSERSDIR:-$prefix/lib/sysusers.d} ;;
	lib/tmpfiles.d/*) target=$tmpfiles ;;
	share/consul/samples/*) target=${SAMPLEDIR:-$prefix/share/consul/samples} ;;
	*) target=$prefix/${1%/*} ;;
	esac
	target=$root$target/${1##*/}
}

copy_files() {
	for file in "${files[@]}"; do
		locate "$file"
		case $file in
		bin/* | */mesh-redirect) install -D "$file" "$target" ;;
		*) install -D -m 0644 "$file" "$target" ;;
		esac
		if [[ $file == *.service ]]; then sed -i "s#/usr/bin/consul#$bin/consul#; s#/usr/share/#$prefix/share/#" "$target"; fi
	done
}

copy_configuration() {
	local sample=share/consul/samples/agent.hcl
	[ -d "$config" ] || install -d -m 0750 "$config"
	[ -e "$config/agent.hcl" ] || install -m 0640 $sample "$config/agent.hcl"
	if cmp -s $sample "$config/agent.hcl"; then
		rm -f "$config/agent.hcl.new"
	else
		install -m 0640 $sample "$config/agent.hcl.new"
		echo "$config/agent.hcl differs from this release's version and was kept; the new version is $config/agent.hcl.new"
	fi
}

# prepare_machine creates the user and the directories. It starts no agent.
prepare_machine() {
	if command -v systemd-sysusers >/dev/null; then
		systemd-sysusers "$PWD/lib/sysusers.d/consul.conf"
		systemd-tmpfiles --create "$PWD/lib/tmpfiles.d/consul.conf"
		chown --from=root:root :consul "$config" "$config/agent.hcl" # another group than root is an operator's choice
	else
		echo 'this machine has no systemd-sysusers, so create the user "consul" and its directory /var/lib/consul yourself'
	fi
	if [ -d /run/systemd/system ]; then
		systemctl daemon-reload
		"$bin/consul" resolver convert || echo 'the resolver stays as it was: "consul doctor" has advice' >&2
	fi
	echo 'installed; run "sudo consul init" or "sudo consul enroll", or start a local server with: sudo systemctl enable --now consul'
}

# stop_units does what the package's scriptlet does. The units may never have been enabled.
stop_units() {
	[ -d /run/systemd/system ] || return 0
	systemctl disable consul{,@,-mesh,-proxy,-address}.service || true
	systemctl stop consul{,'@*',-mesh,-proxy,-address}.service || true
}

# disconnect_resolver undoes "consul resolver on". A binary without that command exits with 127.
disconnect_resolver() {
	local code=0 said
	said=$(bin/consul resolver off 2>&1) || code=$?
	if [ $code = 127 ]; then
		echo 'if this machine was set up with -resolver, remove the agent from /etc/resolv.conf or /etc/systemd/resolved.conf.d'
		return
	fi
	echo "$said"
	[ $code = 0 ] || { echo 'the agent is stopped, but its files stay until "consul resolver off" succeeds' >&2 && exit 1; }
}

remove_files() {
	if [ -z "$root" ]; then
		stop_units
		disconnect_resolver
	fi
	for file in "${files[@]}" bin/consul-{discover,kubernetes} lib/tmpfiles.d/consul-image.conf; do
		locate "$file"
		rm -f "$target"
	done
	for dir in "$root$prefix"/share/{,doc/}consul; do
		if [ -d "$dir" ]; then find "$dir" -type d -empty -delete; fi
	done
	echo "kept: $config, $root/var/lib/consul, $root/var/lib/consul-identity and $root/var/lib/consul-snapshots"
	if [ -e "$root/etc/consul.token" ]; then echo "this machine is still enrolled: revoke it, and delete $root/etc/consul.token"; fi
}

if [[ $# -gt 0 && $* != --remove ]]; then
	echo "usage: [PREFIX=/usr] [DESTDIR=ROOT] install.sh [--remove]" >&2
	exit 2
elif [[ -z $root && $(id -u) != 0 ]]; then
	echo "only root can change this machine's installation: use sudo, or name another root with DESTDIR" >&2
	exit 1
elif [ $# -gt 0 ]; then
	remove_files
else
	copy_files
	copy_configuration
	if [ -z "$root" ]; then prepare_machine; else install -m 0644 consul-image.tmpfiles "$root$tmpfiles/consul-image.conf"; fi
fi
