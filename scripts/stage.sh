#!/bin/bash
# stage.sh BINARY DIR: lays out below DIR what an installation has below /usr, and install.sh beside it. The packages, the
# archives and make install all take their files from here. If BINARY cannot run on this machine, NATIVE names one that can.
# HELPERS lists the helper programs to include if they have been built; the default is all of them.
set -euo pipefail
umask 022
binary=$(realpath "$1") dir=$(realpath -m "$2") native=$(realpath "${NATIVE:-$1}")
cd "$(dirname "$0")/.."

# put DIRECTORY FILE... copies files that are not programs.
put() { install -D -m 0644 -t "$dir/$1" "${@:2}"; }

install -D "$binary" "$dir/bin/consul"
for extra in ${HELPERS-discover kubernetes}; do
	if [ -e "$binary-$extra" ]; then install "$binary-$extra" "$dir/bin/consul-$extra"; fi
done
install packaging/install.sh "$dir/"
install -D systemd/mesh-redirect "$dir/share/consul/mesh-redirect"
install -D -m 0644 systemd/consul.sysusers "$dir/lib/sysusers.d/consul.conf"
install -D -m 0644 systemd/consul.tmpfiles "$dir/lib/tmpfiles.d/consul.conf"
put . systemd/consul-image.tmpfiles
put lib/systemd/system systemd/*.service
put share/consul/routing packaging/routing/*.conf
put share/consul/samples configs/samples/consul.d/*.hcl
put share/consul/monitoring monitoring/{alerts.yml,dashboard.json}

"$native" manual "$dir/share" >/dev/null
mkdir "$dir/share/man"
mv "$dir/share/man1" "$dir/share/man/"
gzip -9n "$dir"/share/man/man1/*.1
put share/zsh/vendor-completions "$dir/share/zsh/site-functions/_consul" # Debian's zsh looks only there

# The manual keeps its layout, so that its links work.
put share/doc/consul {README,ARCHITECTURE,CHANGELOG,CONTRIBUTING,SECURITY}.md
put share/doc/consul/test test/README.md
put share/doc/consul/cmd/consul-kubernetes cmd/consul-kubernetes/manifest.yaml
install -m 0644 LICENSE "$dir/share/doc/consul/copyright"
if [ -e "$binary.licences" ]; then put share/doc/consul "$binary"*.licences; fi # release.sh writes them
find docs -type f \( -name '*.md' -o -name '*.png' -o -name '*.svg' \) -exec cp --parents -t "$dir/share/doc/consul" {} +

# Earlier releases print the former paths of pages, so each of these paths gets a pointer.
grep '^[a-z]' packaging/moved-pages.txt | while read -r name target title; do
	pointer=$dir/share/doc/consul/docs/$name.md
	if [ -z "$title" ]; then
		echo "This page has moved to [${target%#*}]($target)." >"$pointer"
	else
		printf '\n- [%s](%s)\n' "$title" "$target" >>"$pointer"
	fi
done
chmod -R u=rwX,go=rX "$dir"
