#!/bin/bash
# interop-mesh.sh BINARY RUN [SKIP]: runs tests and benchmarks of test/interop/mesh. They get network, mount,
# process and cgroup namespaces of their own, so that routes, rules and programs end with them.
# Needs root. On Debian it installs missing programs, without starting them as services.
set -euo pipefail
binary=$(realpath "$1")
cd "$(dirname "$0")/.."
[ "$(id -u)" = 0 ] || { echo "these tests need root, for namespaces and other users" >&2; exit 1; }
missing=()
for pair in nft:nftables ip:iproute2 curl:curl haproxy:haproxy redis-server:redis-server nghttpd:nghttp2-server pg_ctlcluster:postgresql; do
	command -v "${pair%:*}" >/dev/null || missing+=("${pair#*:}")
done
if [ ${#missing[@]} -gt 0 ]; then (
	policy=/usr/sbin/policy-rc.d
	if [ ! -e $policy ]; then
		printf '#!/bin/sh\nexit 101\n' >$policy
		chmod 755 $policy
		trap 'rm -f $policy' EXIT
	fi
	DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
) fi

work=$(mktemp -d)
cgroup=$(findmnt -n -t cgroup2 -o TARGET | head -n 1)$(sed -n 's/^0:://p' /proc/self/cgroup)/consul-mesh-test-$$
mkdir "$cgroup"
trap 'rm -rf "$work"; find "$cgroup" -depth -type d -delete' EXIT
chmod 755 "$work"
install "$binary" "$work/consul"
(cd test/interop/mesh && ${GO:-go} test -c -o "$work/mesh.test" .)
echo "nameserver 127.0.0.2" >"$work/resolv.conf"
(
	echo $BASHPID >"$cgroup/cgroup.procs"
	MESH_WORK=$work PATH=$work:$PATH exec unshare --net --cgroup --pid --fork --kill-child --mount-proc bash -ec '
		ip link set lo up
		mount -t tmpfs none /sys/fs/cgroup
		mount -t cgroup2 none /sys/fs/cgroup
		mkdir /sys/fs/cgroup/init.scope # as systemd does, so that this counts as a whole machine
		mount --bind "$MESH_WORK/resolv.conf" /etc/resolv.conf
		systemd/mesh-redirect start
		mesh.test -test.v -test.timeout 30m -test.run "$0" -test.bench "$0" -test.benchtime 10x -test.skip "$1"
		systemd/mesh-redirect stop' "$2" "${3:-}"
)
