#!/usr/bin/env bash
# Runs other programs against the mesh's certificates, in a network namespace.
#
#   scripts/interop-identity.sh rotation CONSUL   OpenSSL, go-spiffe and HAProxy
#   scripts/interop-identity.sh traefik CONSUL
#   scripts/interop-identity.sh vault             $VAULT names its binary, if that is not on the PATH
set -euo pipefail
[ $# -lt 2 ] || CONSUL=$(realpath "$2")
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export CONSUL TRAEFIK VAULT=${VAULT:-vault} PATH=$PATH:/usr/sbin work

need() { command -v "$1" >/dev/null || { echo "$1 is missing: $2" >&2 && exit 1; }; }

# run DIRECTORY COMMANDS: builds the tests there as $work/test, and runs the commands.
run() {
	cd "$1"
	${GO:-go} test -c -o "$work/test" .
	unshare -rn bash -ec "ip link set lo up; $2"
}

case $1 in
rotation)
	need haproxy "apt install haproxy"
	run test/interop/identity '"$work/test" -test.v -test.run "TestRotation|TestCompany|TestStrict"'
	;;
traefik)
	TRAEFIK=$(scripts/traefik.sh)
	run test/interop/identity '"$work/test" -test.v -test.run TestTraefik'
	;;
vault)
	need "$VAULT" "install Vault, and set VAULT to its binary"
	run mesh/authority '
		"$VAULT" server -dev -dev-no-store-token -dev-root-token-id=test-root -dev-listen-address=127.0.0.1:8200 >"$work/log" 2>&1 &
		trap "kill $!" EXIT
		until grep -qs "Root Token" "$work/log"; do kill -0 $! || { cat "$work/log"; exit 1; }; sleep 0.2; done
		"$work/test" -test.v -test.timeout 5m -test.run TestVault -ca.vault=http://127.0.0.1:8200'
	;;
esac
