#!/bin/bash
# test-release.sh: builds the release of HEAD in two clones and compares them. It then checks the signature and the archives.
# Under qemu, the arm64 and arm binaries open the data of all releases.
# It needs root and Debian.
set -euo pipefail
cd "$(dirname "$0")/.."
(. scripts/debian.sh && debian qemu-user-static openssh-client bind9-dnsutils python3 iproute2 zip unzip)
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

version=$(../consul version | sed -n '1s/^Consul v//p')
sha256sum -c "consul_${version}_SHA256SUMS"
for arch in amd64 arm64 arm; do
	grep -q " consul_${version}_linux_$arch.zip$" "consul_${version}_SHA256SUMS"
	unzip -q -d "$work/zip-$arch" "consul_${version}_linux_$arch.zip"
	tar -xzOf "consul_${version}_linux_$arch.tar.gz" "consul_${version}_linux_$arch/bin/consul" | cmp - "$work/zip-$arch/consul"
	[ -x "$work/zip-$arch/consul" ]
done
tar -C "$work" -xzf "consul_${version}_darwin_arm64_untested.tar.gz"
${GO:-go} version -m "$work"/consul_*_untested/consul | grep 'GOOS=darwin'
grep -q 'The Go Authors' "$work"/consul_*_untested/consul.licences

# opens_released_data ARCH EMULATOR installs an archive, and has its binary open the data of all releases.
opens_released_data() (
	root=$work/root-$1
	tar -C "$work" -xzf "consul_${version}_linux_$1.tar.gz"
	PATH=/usr/bin:/bin DESTDIR=$root "$work/consul_${version}_linux_$1/install.sh"
	for program in "$root"/usr/bin/*; do
		grep -q 'The Go Authors' "$root/usr/share/doc/consul/${program##*/}.licences"
	done
	printf '#!/bin/sh\nexec %s %q "$@"\n' "$2" "$root/usr/bin/consul" >"$work/consul"
	chmod +x "$work/consul"
	cd ../../test/released
	for data in */data.tar.xz; do # released.py compares the answers of dig and of the HTTP API
		unshare --net sh -c 'ip link set lo up && exec "$@"' - python3 released.py check "$work/consul" "${data%/*}"
	done
)
opens_released_data arm64 qemu-aarch64-static
opens_released_data arm qemu-arm-static
echo passed
