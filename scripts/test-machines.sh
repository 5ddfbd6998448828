#!/bin/bash
# test-machines.sh BINARY [OPTION...]: packages BINARY, and runs test/machines with the OPTIONs of go test. It needs root and Debian.
# The packages of the release FROM, of 0.4.0 and of 0.5.0, and a layer with the Debian packages of the machines, are cached.
# FORMATS may add rpm. NO_CASES=1 leaves out the two old packages, which only the tests named case-* install.
set -euo pipefail
binary=$(realpath "$1") go=${GO:-go} from=${FROM:-7b9dedf} formats=${FORMATS:-deb}
cd "$(dirname "$0")/.."
[ "$(id -u)" = 0 ] || { echo "test-machines: root is needed for namespaces; nothing was tested" >&2; exit 1; }
# The mounts of this script end with it.
[ -n "${OWN_MOUNTS:-}" ] || OWN_MOUNTS=1 exec unshare --mount scripts/test-machines.sh "$binary" "${@:2}"

packages=(bind9-dnsutils ca-certificates curl dbus dnsmasq-base ifupdown iproute2 iputils-ping isc-dhcp-client libnss-resolve
	network-manager openssl procps sudo systemd-resolved systemd-sysv unbound)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/consul-machines
# The layer has a copy of dpkg's database, so it fits only while this machine keeps its packages.
layer=$cache/layer-$(cat /var/lib/dpkg/status - <<<"${packages[*]}" | cksum | cut -d' ' -f1).tar

# make_layer installs the packages into an overlay. On this machine itself they would take over the resolver.
make_layer() {
	local root=$work/install/root
	mkdir -p "$work"/install/{upper,work,root}
	mount -t overlay overlay -o "lowerdir=/,upperdir=$work/install/upper,workdir=$work/install/work" "$root"
	for dir in dev run tmp var/cache/apt; do mount -t tmpfs tmpfs "$root/$dir"; done
	cp -a /dev/{null,zero,random,urandom} "$root/dev"
	cp --remove-destination /etc/resolv.conf "$root/etc"
	printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
	rm -f "$root/var/lib/man-db/auto-update"
	local install=(env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends --no-upgrade "${packages[@]}")
	chroot "$root" apt-get update -qq
	chroot "$root" "${install[@]}" --download-only
	unshare --net --pid --fork --root="$root" --mount-proc "${install[@]}" >"$work/install/log" 2>&1 || { cat "$work/install/log"; exit 1; }
	umount -R "$root"
	rm -f "$cache"/layer-*
	tar -C "$work/install/upper" --xattrs --xattrs-include='*' --exclude=./var/lib/apt/lists -cf "$layer.new" .
	mv "$layer.new" "$layer"
	rm -rf "$work/install"
}

# add_release COMMIT NAME gives the machines the package of a release as /srv/NAME. It builds the package with the release's own
# scripts, and without the programs beside the agent.
add_release() {
	local cached format=${2##*.}
	cached=$cache/consul-$(git rev-parse --short=12 "$1^{commit}").$format
	if [ ! -e "$cached" ]; then
		mkdir "$work/former"
		git archive "$1" | tar -x -C "$work/former"
		(cd "$work/former" && make -s build GO="$go" && FORMATS=$format scripts/packages.sh build/consul build >/dev/null)
		cp "$work"/former/build/packages/*."$format" "$cached.new"
		mv "$cached.new" "$cached"
		rm -rf "$work/former"
	fi
	install -D -m 0644 "$cached" "$work/layer/srv/$2"
}

work=$(mktemp -d)
mount -t tmpfs tmpfs "$work"
trap 'umount -l "$work"; rmdir "$work"' EXIT
mkdir -p "$cache" "$work"/{layer,bin,disks} build
exec 9<"$cache"
flock 9
[ -e "$layer" ] || make_layer
tar -C "$work/layer" --xattrs --xattrs-include='*' -xf "$layer"
for format in $formats; do add_release "$from" "consul-former.$format"; done
if [ -z "${NO_CASES:-}" ]; then
	add_release 5a8391f consul-0.4.0.deb
	add_release 7364b34 consul-0.5.0.deb
fi
exec 9<&-

cp "$binary" "$work/bin/consul" # leaves out the programs beside it
FORMATS=$formats scripts/packages.sh "$work/bin/consul" "$work" >/dev/null
for format in $formats; do install -D -m 0644 "$work"/packages/*."$format" "$work/layer/srv/consul.$format"; done
"$go" test -c -tags interop -o "$work/bin/machines.test" ./test/machines
echo "test-machines: prepared after ${SECONDS}s"
status=0
LAYER=$work/layer TMPDIR=$work/disks "$work/bin/machines.test" -test.v -boot "$PWD/scripts/boot.sh" "${@:2}" | tee -i "$work/output" || status=$?
# Repeats what the failed tests reported, because the states of their machines bury it.
awk '/^=== (RUN|CONT|NAME) / { test = $3; next }
	/^ +[a-z_]+\.go:[0-9]+: / { isState = / the state of / }
	/^ *--- FAIL/ && said[$3] { printf "test-machines: FAILED %s\n%s", $3, said[$3] }
	/^    / && !/^ *--- / && !isState { said[test] = said[test] substr($0, 1, 300) "\n" }' "$work/output"
exit $status
