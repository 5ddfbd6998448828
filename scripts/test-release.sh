#!/bin/bash
# test-release.sh: builds the release of HEAD in two clones and compares them. It then checks the signature,
# and has the arm64 binary open the data of all releases under qemu. It needs root and Debian.
set -euo pipefail
cd "$(dirname "$0")/.."
(. scripts/debian.sh && debian qemu-user-static openssh-client bind9-dnsutils python3 iproute2)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
ssh-keygen -q -t ed25519 -N '' -f "$work/key"

release() {
	git clone -q . "$1"
	make -s -C "$1" release SIGNING_KEY="$work/key" >/dev/null
}
export -f release
export work
release "$work/first"
TZ=Asia/Tokyo unshare --uts bash -ec 'hostname other; umask 077; release "$work/another/folder"'
diff -r "$work"/{first,another/folder}/build/release
echo "two builds are equal"

cd "$work/first/build/release"
ssh-keygen -Y verify -f <(echo "consul $(<"$work/key.pub")") -I consul -n file -s SHA256SUMS.sig <SHA256SUMS
sha256sum -c SHA256SUMS

tar -C "$work" -xzf consul_*_arm64.tar.gz
PATH=/usr/bin:/bin DESTDIR=$work/root "$work"/consul_*_arm64/install.sh
for program in "$work"/root/usr/bin/*; do
	grep -q 'The Go Authors' "$work/root/usr/share/doc/consul/${program##*/}.licences"
done
printf '#!/bin/sh\nexec qemu-aarch64-static %q "$@"\n' "$work/root/usr/bin/consul" >"$work/consul"
chmod +x "$work/consul"
cd ../../test/released
for data in */data.tar.xz; do # released.py compares the answers of dig and of the HTTP API
	unshare --net sh -c 'ip link set lo up && exec "$@"' - python3 released.py check "$work/consul" "${data%/*}"
done
echo passed
