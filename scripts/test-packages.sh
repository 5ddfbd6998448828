#!/bin/bash
# test-packages.sh BINARY BUILD: installs the package into a fresh Debian made by
# debootstrap, runs the service there, upgrades, removes and purges. Root only. The
# root is kept as BUILD/debian-*.tar for the next time; RPMs are looked into if rpm
# is there. RUN picks tests.
set -euo pipefail
binary=$(realpath "$1") build=$(realpath "$2") go=${GO:-go}
scripts=$(realpath "$(dirname "$0")")
[ "$(id -u)" = 0 ] || { echo "root is needed: a package manager runs in a root of its own" >&2; exit 1; }
if ! command -v debootstrap >/dev/null || ! command -v systemd-nspawn >/dev/null; then
	apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends debootstrap systemd-container
fi
include=systemd,dbus,procps,bind9-dnsutils,nftables,iproute2,curl
image=$build/debian-$(cksum <<<"$include" | cut -d" " -f1).tar
if [ ! -e "$image" ]; then
	rm -rf "$build/debian"
	debootstrap --variant=minbase --include="$include" bookworm "$build/debian"
	tar -C "$build/debian" --one-file-system -cf "$image.new" .
	mv "$image.new" "$image"
fi
work=$(mktemp -d "$build/test-packages.XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT
mkdir "$work"/{root,boot,upgrade,former}
for root in root boot upgrade; do tar -C "$work/$root" -xf "$image"; done
FORMATS='deb rpm' VERSION=1.21.0~test "$scripts/packages.sh" "$binary" "$work/1"
FORMATS=deb "$scripts/packages.sh" "$binary" "$work/2"
git -C "$scripts/.." archive "${FROM:-7b9dedf}" | tar -x -C "$work/former"
make -s -C "$work/former" packages
if command -v rpm >/dev/null; then
	rpm -qpl "$work"/1/packages/*.rpm >"$work/rpm.txt"
	for path in /usr/bin/consul /usr/bin/consul-discover /usr/lib/systemd/system/consul.service /usr/lib/sysusers.d/consul.conf /etc/consul.d/agent.hcl \
		/usr/share/man/man1/consul-doctor.1.gz /usr/share/zsh/site-functions/_consul; do
		grep -qx "$path" "$work/rpm.txt" || { echo "the rpm lacks $path" >&2; exit 1; }
	done
	[ "$(rpm -qpc "$work"/1/packages/*.rpm)" = /etc/consul.d/agent.hcl ] || { echo "the rpm does not keep a changed configuration" >&2; exit 1; }
	echo "rpm: layout as it should be"
else
	echo "NOT TESTED: the rpm, since there is no rpm command"
fi
# A network of its own, so that ports of this machine do not matter.
cd "$scripts/../packaging"
"$go" test -c -o "$work/packages.test" .
unshare --net --mount --fork bash -c 'ip link set lo up && mount -t proc proc "$0/proc" && exec "$@"' "$work/root" \
	"$work/packages.test" -test.v -test.run "${RUN:-.}" -root "$work/root" -boot "$work/boot" -upgrade "$work/upgrade" \
	-deb "$work"/1/packages/*.deb -newer "$work"/2/packages/*.deb -former "$work"/former/build/packages/consul_*.deb
