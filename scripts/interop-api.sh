#!/usr/bin/env bash
# Runs the tests of the official Go client against the binary. They come with the
# client's module and start agents with the official test harness.
#
# interop-api.sh BINARY [REGEXP]
#
# Each test has a process of its own, because one that panics ends all others. Tests
# in test/interop/api/expected.txt must fail for the reason given there: one that
# passes has to leave the list.
set -euo pipefail
binary=$(realpath "$1")
only=${2:-.}
cd "$(dirname "$0")/.."
go=${GO:-go}
expected=$PWD/test/interop/api/expected.txt
work=$PWD/build/interop-api
rm -rf "$work"
mkdir -p "$work/bin" "$work/logs"
ln -s "$binary" "$work/bin/consul"
export PATH=$work/bin:$PATH

# copy copies a module that the go.mod of a directory requires: the client that the
# commands use, and the harness.
copy() { # DIRECTORY MODULE
	(cd "$1" && $go mod download "github.com/hashicorp/consul/$2")
	cp -r "$(cd "$1" && $go list -m -f '{{.Dir}}' "github.com/hashicorp/consul/$2")" "$work/$2"
}
copy . api
copy test/interop/api sdk
chmod -R u+w "$work"

# Certificates that the module's archive lacks.
certificates() { # DIRECTORY, name of the authority, then pairs of our kind and their name
	local dir=$work/test/$1 ca=$2
	mkdir -p "$dir" && cd "$dir"
	consul tls ca create >/dev/null
	shift 2
	while [ $# -gt 0 ]; do
		consul tls cert create "-$1" -additional-dnsname=consul.test >/dev/null 2>&1
		mv "dc1-$1-consul-0.pem" "$2.crt"
		mv "dc1-$1-consul-0-key.pem" "$2.key"
		shift 2
	done
	mv consul-agent-ca.pem "$ca.crt"
	rm consul-agent-ca-key.pem
}
(certificates client_certs rootca server server client client)
(certificates hostname CertAuth client Alice)
(certificates ca_path one)
(certificates ca_path two)

# Each test runs in namespaces of its own where that is allowed: with nothing but loopback,
# since tests register addresses of other machines and take the ports that they find free,
# and so that agents of a test that panics end with it.
own="--net --pid --fork --kill-child --mount-proc"
alone=()
for unshare in "unshare $own" "unshare --map-root-user $own"; do
	if $unshare ip link set lo up 2>/dev/null; then
		alone=($unshare bash -c 'ip link set lo up && exec "$@"' -)
		break
	fi
done
[ ${#alone[@]} -gt 0 ] || echo "interop-api: the tests share this machine's network, since unshare is not allowed"

(cd test/interop/api && $go test -c -o "$work/harness.test" .)
"${alone[@]}" "$work/harness.test"

cd "$work/api"
$go mod edit -replace github.com/hashicorp/consul/sdk=../sdk
$go test -mod=mod -c -o "$work/bin/" . ./watch
run() { # PROGRAM TEST
	# Some of those that must fail would wait for minutes.
	local limit=120
	if grep -q "^$2: " "$expected"; then limit=20; fi
	if (cd "$1" && timeout $limit "${@:3}" "$work/bin/$(basename "$1").test" -test.v -test.run "^$2\$") >"$work/logs/$2" 2>&1; then
		if grep -q "^--- SKIP" "$work/logs/$2"; then echo "SKIP $2"; else echo "PASS $2"; fi
	else
		echo "FAIL $2"
	fi
}
export -f run
export work expected
for package in "$work/api" "$work/api/watch"; do
	"$work/bin/$(basename "$package").test" -test.list "$only" | sed -n "s|^Test|$package &|p"
done | xargs -P "${JOBS:-4}" -L1 bash -c 'run "${@: -2}" "${@:1:$#-2}"' - "${alone[@]}" >"$work/results"

failed=0
while read -r result name; do
	reason=$(sed -n "s/^$name: //p" "$expected")
	case $result in
	FAIL)
		if [ -z "$reason" ]; then
			echo "FAIL $name (build/interop-api/logs/$name)"
			failed=$((failed + 1))
		fi
		;;
	PASS)
		if [ -n "$reason" ]; then
			echo "PASS $name, which is expected to fail: take it off test/interop/api/expected.txt"
			failed=$((failed + 1))
		fi
		;;
	*) echo "$result $name: $(grep -A1 -m1 -- '--- SKIP' "$work/logs/$name" | tail -1)" ;;
	esac
done <"$work/results"
awk '{ n[$1]++ } END { printf "interop-api: %d passed, %d failed, %d skipped\n", n["PASS"], n["FAIL"], n["SKIP"] }' "$work/results"
[ "$failed" = 0 ]
