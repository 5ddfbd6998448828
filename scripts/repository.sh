#!/bin/bash
# repository.sh OUT KEY RELEASE...: makes a static repository for apt and dnf in OUT, from the packages in the directories RELEASE.
# KEY names a secret key in gpg's keyring. It signs the indexes, which have the checksums of the unchanged packages.
set -euo pipefail
shopt -s nullglob
fail() { echo "repository: $*" >&2 && exit 1; }
out=$(realpath -m "$1") key=$2
shift 2
for pair in apt-ftparchive:apt-utils createrepo_c:createrepo-c gpg:gnupg; do
	command -v "${pair%:*}" >/dev/null || fail "${pair%:*} is missing: install the package ${pair#*:}"
done
[ -n "$key" ] || fail "set REPOSITORY_KEY to the name or fingerprint of your OpenPGP key; see docs/guides/repository.md"
[ "$(gpg --with-colons --list-secret-keys -- "$key" | grep -c ^sec)" = 1 ] ||
	fail "REPOSITORY_KEY must match exactly one key of \"gpg --list-secret-keys\""
[ $# -gt 0 ] || fail "set RELEASES to the directories of the releases"

umask 022 # a web server must read the files
mkdir -p "$(dirname "$out")"
work=$(mktemp -d "$out.XXXXXX")
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/new/{apt/pool,rpm}

# add PACKAGE FOLDER copies a package, if it has the checksum that its release lists.
add() {
	local name=${1##*/} sums=${1%/*}/SHA256SUMS
	grep -qFx -- "$(sha256sum <"$1" | cut -d' ' -f1)  $name" "$sums" || fail "$1 is damaged, or is not of this release: copy the release again"
	[ ! -e "$2/$name" ] || cmp -s "$1" "$2/$name" || fail "two releases have different files named $name: leave one out"
	install -p -m 0644 "$1" "$2/"
}
for release; do
	release=$(realpath -m -- "$release")
	[[ $release/ != "$out"/* ]] || fail "$release would be replaced with the repository: move it out of $out"
	[ -f "$release/SHA256SUMS" ] || fail "$release/SHA256SUMS does not exist: set RELEASES to directories from \"make release\""
	while read -r _ name; do # without this, an interrupted copy would drop an architecture
		[ -f "$release/$name" ] || fail "$release lacks $name, which its SHA256SUMS lists: copy the release again"
	done < <(grep -E '\.(deb|rpm)$' "$release/SHA256SUMS")
	debs=("$release"/*.deb) rpms=("$release"/*.rpm)
	[ ${#debs[@]} -gt 0 ] && [ ${#rpms[@]} -gt 0 ] || fail "$release lacks a .deb or an .rpm: set RELEASES to directories from \"make release\""
	for package in "${debs[@]}"; do add "$package" "$work/new/apt/pool"; done
	for package in "${rpms[@]}"; do add "$package" "$work/new/rpm"; done
done

sign() { gpg --quiet --local-user "$key" --digest-algo SHA512 --armor "$@" || fail "gpg cannot sign; a passphrase needs a terminal"; }
gpg --armor --export-options export-minimal --export -- "$key" >"$work/new/consul.asc"

apt=$work/new/apt
architectures=$(for package in "$apt"/pool/*; do dpkg-deb --field "$package" Architecture; done | sort -u | xargs)
for arch in $architectures; do
	mkdir -p "$apt/dists/stable/main/binary-$arch"
	env -C "$apt" apt-ftparchive --arch "$arch" packages pool >"$apt/dists/stable/main/binary-$arch/Packages"
done
options=()
for field in Origin=consul Label=consul Suite=stable Codename=stable Components=main "Architectures=$architectures"; do
	options+=(-o "APT::FTPArchive::Release::$field")
done
apt-ftparchive "${options[@]}" release "$apt/dists/stable" >"$work/Release"
sign --clearsign --output "$apt/dists/stable/InRelease" "$work/Release"

createrepo_c --quiet --no-database --checksum=sha256 --general-compress-type=gz "$work/new/rpm"
sign --detach-sign "$work/new/rpm/repodata/repomd.xml"

rm -rf "$out"
mv "$work/new" "$out"
basename -a "$out"/apt/pool/* "$out"/rpm/*.rpm
gpg --show-keys "$out/consul.asc"
echo "These packages are signed with this key. Copy $out to a web server."
