#!/bin/bash
# boot.sh DISK [OPTION...]: boots this machine's systemd in namespaces of its own, with systemd's OPTIONs. It needs root and Debian.
#
# The root is an overlay of this machine's root, and of the directory LAYER if that is set. All changes go to DISK/upper, so a
# second run with the same DISK is a reboot. DISK and LAYER must not be on the root's file system.
#
# Before systemd starts, the script prints the ID of its process and waits for a line or the end of standard input. The caller
# can meanwhile add files and network links. The script ends with the machine, and kills the machine when it gets SIGTERM.
set -euo pipefail

# first_boot takes this machine's identity out of the new root. None of this machine's own units may start.
first_boot() {
	rm -rf etc/systemd/system/* etc/{machine-id,consul*} var/lib/consul* var/lib/man-db/auto-update usr/sbin/policy-rc.d \
		usr/lib/systemd/{system/*.wants,system-generators,system/systemd-{remount-fs,tmpfiles-setup}.service}
	: >etc/fstab
	tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
	mkdir former
}

# boot DISK [OPTION...] runs as process 1.
boot() {
	read -r pid _ </proc/self/stat
	cd "$1"
	mkdir -p upper work root
	mount -t overlay overlay -o "lowerdir=${LAYER:+$LAYER:}/,upperdir=upper,workdir=work" root
	cd root
	mount -t proc proc proc
	mount --bind proc/sys/net proc/sys/net # only these settings belong to the namespace
	mount --rbind proc/sys proc/sys
	mount -o remount,bind,ro proc/sys
	mount -t sysfs -o ro sysfs sys
	mount -t cgroup2 cgroup2 sys/fs/cgroup
	for dir in dev run; do mount -t tmpfs -o mode=755 tmpfs $dir; done
	mount -t tmpfs tmpfs tmp
	cp -a /dev/{null,zero,full,random,urandom,tty} dev
	mkdir -m 1777 dev/{pts,shm} run/lock
	mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
	ln -s pts/ptmx dev/ptmx
	ln -s /proc/self/fd dev/fd
	ln -s fd/0 dev/stdin
	ln -s fd/1 dev/stdout
	ln -s fd/2 dev/stderr
	[ -d former ] || first_boot
	pivot_root . former
	umount -l /former
	mount --make-rshared /
	echo "$pid"
	read -r _ || true
	exec env -i container=test /lib/systemd/systemd "${@:2}"
}

cgroup=$(mktemp -d "$(findmnt -nft cgroup2 -o TARGET)/consul-machine-XXXXXX") # a run that was killed leaves its cgroups behind
chmod 755 "$cgroup"
finish() {
	echo 1 >"$cgroup/cgroup.kill"
	while grep -q 'populated 1' "$cgroup/cgroup.events"; do sleep 0.1; done
	find "$cgroup" -depth -type d -delete
}
trap finish EXIT
export -f boot first_boot
umask 022
(echo $BASHPID >"$cgroup/cgroup.procs" && exec unshare -nmuipCf --kill-child bash -ec 'boot "$@"' - "$@") <&0 &
wait $!
