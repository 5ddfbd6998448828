#!/bin/bash
# test-restarts.sh BINARY: boots a throw-away machine with boot.sh, and runs packaging/testdata/restarts.py there with two
# packages of BINARY. It needs root, Debian and python3.
set -euo pipefail
scripts=$(realpath "$(dirname "$0")")

disk=$(mktemp -d)
mount -t tmpfs tmpfs "$disk"
trap 'umount "$disk"; rmdir "$disk"' EXIT
probe=$disk/upper/probe
install -D -t "$probe" "$scripts/../packaging/testdata/restarts.py"
for n in 1 2; do FORMATS=deb VERSION=1.21.0~test$n "$scripts/packages.sh" "$1" "$probe/$n" >/dev/null; done
install -D -m 0644 /dev/stdin "$disk/upper/usr/lib/systemd/system/probe.service" <<-END
	[Unit]
	Wants=systemd-journald.service
	SuccessAction=exit-force
	FailureAction=exit-force
	[Service]
	ExecStart=/usr/bin/python3 -u /probe/restarts.py
	StandardOutput=file:/probe/log
	RuntimeMaxSec=600
END
"$scripts/boot.sh" "$disk" --unit=probe.service </dev/null >/dev/null || true
cat "$probe/log"
[ "$(tail -n 1 "$probe/log")" = passed ]
