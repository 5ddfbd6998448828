#!/usr/bin/env bash
# Prints the path of a Traefik binary: $TRAEFIK, that on the PATH, or one that is built once and then cached.
# The build downloads some gigabytes of modules and takes many minutes.
set -euo pipefail
module=github.com/traefik/traefik/v3 version=v3.6.12
binary=${TRAEFIK:-$(command -v traefik || echo "${XDG_CACHE_HOME:-$HOME/.cache}/consul-interop/traefik-$version")}
if [ ! -x "$binary" ]; then
	# "go install" refuses Traefik's replace lines, so it is built as the main module, in Go's module cache.
	cd "$(dirname "$0")/.."
	go=$(${GO:-go} env GOROOT)/bin/go
	cd /
	cd "$("$go" mod download -json "$module@$version" | sed -n 's/.*"Dir": "\(.*\)".*/\1/p')"
	"$go" build -buildvcs=false -ldflags '-s -w' -o "$binary" ./cmd/traefik >&2
fi
echo "$binary"
