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
unset FORMATS GOARCH GOEXPERIMENT MAKEFLAGS SOURCE_DATE_EPOCH
VERSION=$("$NATIVE" version | sed -n '1s/^Consul v//p')
export NATIVE VERSION LC_ALL=C CGO_ENABLED=0 GOFLAGS='-buildvcs=false -trimpath' GOAMD64=v1 GOARM64=v8.0

work=$(mktemp -d "$build/release.XXXXXX")
trap 'rm -rf "$work"' EXIT
mkdir "$work/packages"
"$go" -C packaging build -o "$work/sbom" ./sbom

for arch in amd64 arm64; do
	GOARCH=$arch make -s build discover kubernetes GO="$go" BUILD="$work/$arch"
	for program in consul consul-discover consul-kubernetes; do
		GOARCH=$arch env -C "cmd/$program" "$work/sbom" "$VERSION" "$work/$arch/$program" \
			>"$work/packages/${program}_${VERSION}_linux_$arch.cdx.json"
	done
	ARCH=$arch scripts/packages.sh "$work/$arch/consul" "$work" >/dev/null
done
(cd "$work/packages" && sha256sum consul* >SHA256SUMS)
if [ -n "$key" ]; then
	ssh-keygen -q -Y sign -n file -f "$key" "$work/packages/SHA256SUMS"
else
	echo "the checksums are not signed, because SIGNING_KEY is not set"
fi
rm -rf "$build/release"
mv "$work/packages" "$build/release"
ls "$build"/release/*
