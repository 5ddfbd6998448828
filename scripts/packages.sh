#!/bin/bash
# packages.sh BINARY BUILD: makes a .deb, an .rpm and an archive in BUILD/packages. FORMATS picks among deb, rpm and tar,
# or among two formats with only the binary and its licences: zip, and untested for an archive for another SYSTEM than linux.
# VERSION and ARCH are the binary's and this machine's, unless they are given. stage.sh describes NATIVE.
set -euo pipefail
out=$(realpath -m "$2/packages") scripts=$(realpath "$(dirname "$0")") go=${GO:-go}
# dpkg and rpm sort 1.21.0+0.3.0 after 1.21.0~dev, the version of releases 0.1.0 and 0.2.0.
VERSION=${VERSION:-$("${NATIVE:-$1}" version | sed -n '1s/^Consul v//p')}
ARCH=${ARCH:-$("$go" env GOARCH)}
# All files get the date of the commit, so that one commit gives one package.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$scripts" log -1 --format=%ct 2>/dev/null || echo 0)}
work=$(mktemp -d) name=consul_${VERSION}_${SYSTEM:-linux}_$ARCH
trap 'rm -rf "$work"' EXIT
export VERSION ARCH SOURCE_DATE_EPOCH STAGE=$work/$name LC_ALL=C TZ=UTC

"$scripts/stage.sh" "$1" "$STAGE"
bare=$work/${name}_untested
install -D "$1" "$bare/consul"
install -m 0644 "$scripts/../LICENSE" "$bare/LICENSE.txt"
if [ -e "$1.licences" ]; then install -m 0644 "$1.licences" "$bare/consul.licences"; fi # release.sh writes it
chmod 0755 "$bare"
find "$STAGE" "$bare" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +

archive() { tar -C "$work" --format=gnu --sort=name --owner=0 --group=0 --numeric-owner -c "$1" | gzip -n >"$out/$1.tar.gz"; }

mkdir -p "$out"
cd "$scripts/../packaging"
for format in ${FORMATS:-deb rpm tar}; do
	case $format in
	tar) archive "$name" ;;
	untested) archive "${name}_untested" ;;
	zip) rm -f "$out/$name.zip" && zip -q -X -j "$out/$name.zip" "$bare"/* ;;
	*) env -u GOARCH "$go" tool nfpm package --config nfpm.yaml --packager "$format" --target "$out/" ;;
	esac
done
