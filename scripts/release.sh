#!/bin/bash
# release.sh BINARY BUILD: makes the files of a release in BUILD/release. BINARY is the build for this machine, which writes the
# man pages. SIGNING_KEY names an SSH key that signs the checksums.
set -euo pipefail
NATIVE=$(realpath "$1") build=$(realpath "$2") key=${SIGNING_KEY:+$(realpath -e "$SIGNING_KEY")} go=${GO:-go}
cd "$(dirname "$0")/.."
changes=$(git status --porcelain)
if [ -n "$changes" ]; then
	printf 'a release is built from a commit, so commit or remove these changes:\n%s\n' "$changes" >&2
	exit 1
fi
# The settings of the caller must not reach the files.
unset FORMATS GOARCH GOOS SYSTEM GOEXPERIMENT MAKEFLAGS SOURCE_DATE_EPOCH
VERSION=$("$NATIVE" version | sed -n '1s/^Consul v//p')
export NATIVE VERSION LC_ALL=C CGO_ENABLED=0 GOFLAGS='-buildvcs=false -trimpath' GOAMD64=v1 GOARM64=v8.0 GOARM=7

# The newest patch of Go that is known to fix a part which the product uses. Each list of libraries records the version of the build.
# An older Go downloads that patch through the module proxy.
patched=go1.27.5 used=$("$go" env GOVERSION)
if ! printf '%s\n' "$patched" "$used" | sort -C -V; then
	if GOTOOLCHAIN=$patched "$go" version >/dev/null; then
		export GOTOOLCHAIN=$patched
	else
		echo "warning: $used lacks the security fixes of $patched, which could not be downloaded; update Go before you publish" >&2
	fi
fi
echo "building with $("$go" env GOVERSION)"

work=$(mktemp -d "$build/release.XXXXXX")
trap 'rm -rf "$work"' EXIT
mkdir "$work/packages"
"$go" -C packaging build -o "$work/sbom" ./sbom

# compile OS ARCH TARGET... builds programs into $work/OS_ARCH, and lists their libraries and licences.
compile() {
	local platform=$1_$2 binary
	GOOS=$1 GOARCH=$2 make -s "${@:3}" GO="$go" BUILD="$work/$platform"
	for binary in "$work/$platform"/*; do
		GOOS=$1 GOARCH=$2 env -C "cmd/${binary##*/}" "$work/sbom" "$VERSION" "$binary" \
			>"$work/packages/${binary##*/}_${VERSION}_$platform.cdx.json"
	done
}

compile linux amd64 build discover kubernetes
compile linux arm64 build discover kubernetes
compile linux arm build
compile darwin arm64 build
for arch in amd64 arm64; do
	ARCH=$arch FORMATS='deb rpm tar zip' scripts/packages.sh "$work/linux_$arch/consul" "$work" >/dev/null
done
ARCH=arm FORMATS='tar zip' scripts/packages.sh "$work/linux_arm/consul" "$work" >/dev/null
SYSTEM=darwin ARCH=arm64 FORMATS=untested scripts/packages.sh "$work/darwin_arm64/consul" "$work" >/dev/null

# The public Ansible role and Puppet module download a zip and this checksum file, under the names of HashiCorp's releases.
(cd "$work/packages" && sha256sum consul*.zip >"consul_${VERSION}_SHA256SUMS" && sha256sum consul* >SHA256SUMS)
if [ -n "$key" ]; then
	ssh-keygen -q -Y sign -n file -f "$key" "$work/packages/SHA256SUMS"
else
	echo "the checksums are not signed, because SIGNING_KEY is not set"
fi
rm -rf "$build/release"
mv "$work/packages" "$build/release"
ls "$build"/release/*
