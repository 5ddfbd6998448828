#!/bin/bash
# site.sh OUT: builds the manual as a static site in OUT. The pages keep the layout of the repository, so that their links work.
set -euo pipefail
umask 022 # a web server must read the files
out=$(realpath -m "$1")
cd "$(dirname "$0")/.."
command -v mdbook >/dev/null || { echo 'site: mdbook is missing: install mdBook 0.5, for example with "cargo install mdbook"' >&2 && exit 1; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/src"
cp packaging/site/* "$work/"
cp --parents -t "$work/src" {README,ARCHITECTURE,CHANGELOG,CONTRIBUTING,SECURITY}.md test/README.md cmd/consul-kubernetes/manifest.yaml
find docs -type f \( -name '*.md' -o -name '*.png' -o -name '*.svg' \) -exec cp --parents -t "$work/src" {} +
# The words after a block's language are options of test/docs. The highlighter knows neither hcl nor conf.
find "$work/src" -name '*.md' -exec sed -i -E 's/^(```[a-z]+) .*/\1/; s/^```(hcl|conf)$/```text/' {} +

# The sidebar follows the index. Subsections and table rows become groups, and each page appears at its first link.
awk '
	function group(title) { print "- [" title "]()"; indent = "  " }
	BEGIN { print "[Introduction](README.md)\n[All pages](docs/README.md)" }
	/^## / { print "\n# " substr($0, 4) "\n"; indent = ""; begun = 1 }
	/^### / { group(substr($0, 5)) }
	/^\| .*\]\(/ { split($0, cells, / *\| */); group(cells[2]) }
	begun {
		for (rest = $0; match(rest, /\[[^]]+\]\([^)#]+\.md\)/); rest = substr(rest, RSTART + RLENGTH)) {
			split(substr(rest, RSTART + 1, RLENGTH - 2), link, /\]\(/)
			page = link[2] ~ /^\.\.\// ? substr(link[2], 4) : "docs/" link[2]
			if (!seen[page]++) print indent "- [" toupper(substr(link[1], 1, 1)) substr(link[1], 2) "](" page ")"
		}
	}' docs/README.md >"$work/src/SUMMARY.md"

mdbook build "$work"
chmod -R u=rwX,go=rX "$work/book"
rm -rf "$out"
mkdir -p "$(dirname "$out")"
mv "$work/book" "$out"
echo "Open $out/index.html. \"make repository\" puts a copy beside the packages."
