#!/bin/bash
# test-restarts.sh BINARY: boots this machine's systemd in namespaces, on an overlay that is thrown away, and runs
# packaging/testdata/restarts.py there with two packages of BINARY. It needs root, Debian and python3.
set -euo pipefail
scripts=$(realpath "$(dirname "$0")")

# boot WORK runs as process 1.
boot() {
	mount -t tmpfs tmpfs "$1/boot"
	cd "$1/boot"
	mkdir upper work root
	mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=work root
	cd root
	mount -t proc proc proc
	mount --bind -o ro proc/sys proc/sys
	mount -t sysfs -o ro sysfs sys
	mount -t cgroup2 cgroup2 sys/fs/cgroup
	for dir in dev run tmp; do mount -t tmpfs tmpfs $dir; done
	cp -a /dev/{null,zero,full,random,urandom,tty} dev
	mkdir dev/{pts,shm} probe former
	mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
	ln -s pts/ptmx dev/ptmx
	mount --bind "$1" probe
	# None of the machine's own units may start.
	rm -rf etc/systemd/system/* etc/{fstab,machine-id,consul*} var/lib/consul* \
		usr/lib/systemd/{system/*.wants,system-generators,system/systemd-{remount-fs,tmpfiles-setup}.service}
	tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
	cat >etc/systemd/system/probe.service <<-END
		[Unit]
		Wants=systemd-journald.service
		SuccessAction=exit-force
		FailureAction=exit-force
		[Service]
		ExecStart=/usr/bin/python3 -u /probe/restarts.py
		StandardOutput=file:/probe/log
		RuntimeMaxSec=600
	END
	pivot_root . former
	umount -l /former
	mount --make-rshared /
	exec env -i container=test /lib/systemd/systemd --unit=probe.service
}

work=$(mktemp -d)
cgroup=$(findmnt -nft cgroup2 -o TARGET)/consul-restarts-$$
mkdir "$cgroup" "$work"/{boot,1,2}
trap 'find "$cgroup" -depth -type d -delete; rm -rf "$work"' EXIT
cp "$scripts/../packaging/testdata/restarts.py" "$work"
for n in 1 2; do FORMATS=deb VERSION=1.21.0~test$n "$scripts/packages.sh" "$1" "$work/$n" >/dev/null; done
export -f boot
(echo $BASHPID >"$cgroup/cgroup.procs" && exec unshare -nmuipCf --kill-child bash -ec 'boot "$1"' - "$work") || true
cat "$work/log"
[ "$(tail -n 1 "$work/log")" = passed ]
