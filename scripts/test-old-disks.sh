#!/bin/bash
# Puts each server of an enrolled cluster back to an earlier image of its disk, with real processes. Needs root.
#
#   test-old-disks.sh BINARY      RUN selects cases by a regular expression, and JOBS says how many run at once
#
# A cluster of three and one of five servers are each built once, and every server is imaged at four points:
#
#   new      the first server runs alone; the others are enrolled, but were never started
#   joined   the others are members without a vote
#   voting   all vote
#   late     a zone and a key exist, and a revocation has replaced the gossip key
#
# More writes and another revocation follow. Each case starts from that end, in namespaces of its own, and puts one server back:
#
#   running  while the others run
#   first    after a power loss of all; it boots first, and gets a write
#   last     after a power loss of all; it boots last
#
# All servers must then vote and have all that the untouched ones had. If the old server has acknowledged a write, "consul status"
# must report its dropped history. If it was no voter of its own, nothing may be reported.
set -u
POINTS="new joined voting late"
declare -A PID

c() { CONSUL_HTTP_ADDR=127.0.0.1$1:8500 timeout "${LIMIT:-15}" "$BIN" "${@:2}"; }
start() { "$BIN" agent -config-dir="$LIVE/s$1/config" >>"$LOGS/s$1.log" 2>&1 & PID[$1]=$! && disown $!; }
cut_power() {
	local s
	for s; do kill -KILL "${PID[$s]}"; done
	for s; do while kill -0 "${PID[$s]}" 2>/dev/null; do sleep .1; done; unset "PID[$s]"; done
}
within() {
	local end=$((SECONDS + $1))
	until "${@:2}" >/dev/null 2>&1; do [ $SECONDS -lt $end ] && sleep .5 || return 1; done
}
fail() { echo "FAILED $NAME: $*; the logs are in $LOGS" && exit 1; }
need() { within 60 "${@:2}" || fail "$1"; }
writes() { LIMIT=3 c "$1" kv put "${2:-probe}" yes; }
has() { [ "$(c "$1" kv get -stale "$2")" = yes ]; }
members() { [ "$(c "$1" operator raft list-peers | grep -c -E " ($2) ")" = "$SIZE" ]; }
resolves() { [ "$(dig "@127.0.0.1$1" -p 8600 +short +tries=1 +time=2 www.corp.example)" = 10.0.0.1 ]; }
lan_key() { c 1 keyring -list | sed -n '/LAN/,$p' | grep -E '\[[0-9]+/[0-9]+\]' | awk '{print $1}'; }
rotated() { local now; now=$(lan_key) && [ "$(wc -w <<<"$now")" = 1 ] && [ "$now" != "$1" ]; }

enrol() { # NAME ADDRESS FLAG...
	c 1 invite "${@:3}" >"$LOGS/invitation" 2>/dev/null &&
		"$BIN" enroll -dir="$LIVE/$1" -node="$1" -bind="$2" -file="$LOGS/invitation"
}

revoke() {
	local before
	before=$(lan_key)
	need "cannot revoke $1" c 1 revoke "$1"
	need "the gossip key stays" rotated "$before"
}

image() { # POINT SERVER...
	local s
	mkdir -p "$WORK/$SIZE/$1"
	for s in "${@:2}"; do [ -z "${PID[$s]:-}" ] || kill -STOP "${PID[$s]}"; done
	for s in "${@:2}"; do cp -a --sparse=always "$LIVE/s$s" "$WORK/$SIZE/$1/"; done
	for s in "${@:2}"; do [ -z "${PID[$s]:-}" ] || kill -CONT "${PID[$s]}"; done
}

build() {
	local s
	"$BIN" init -dir="$LIVE/s1" -node=s1 -bind=127.0.0.11 -datacenter=fra >/dev/null 2>&1 || fail "consul init"
	cp "$LIVE/s1/token" "$WORK/$SIZE/token"
	CONSUL_HTTP_TOKEN=$(cat "$WORK/$SIZE/token")
	start 1
	need "the first server takes no writes" writes 1 early
	image new 1
	sleep 12 # a new leader promotes servers at once
	for s in $OTHERS; do need "cannot enrol s$s" enrol "s$s" "127.0.0.1$s" -server; done
	image new $OTHERS
	for s in $OTHERS; do start "$s"; done
	need "the servers do not join" members 1 'true|false'
	image joined $ALL
	need "the servers do not vote" members 1 true
	image voting $ALL
	need "cannot enrol old1" enrol old1 127.0.0.21
	need "cannot enrol old2" enrol old2 127.0.0.22
	need "cannot create a zone" c 1 dns zone create corp.example
	revoke old1
	image late $ALL
	need "cannot set a record" c 1 dns record set www.corp.example A 10.0.0.1
	need "cannot write" writes 1 precious
	revoke old2
	for s in $ALL; do need "s$s lacks the key" has "$s" precious; done
	image end $ALL
}

one_case() { # SERVER POINT ORDER
	local old=$1 s rest acknowledged=no report alone=no
	rest=$(grep -vx "$old" <<<"$ALL")
	CONSUL_HTTP_TOKEN=$(cat "$WORK/$SIZE/token")
	cp -a --sparse=always "$WORK/$SIZE/end/." "$LIVE"
	for s in $ALL; do start "$s"; done
	need "the cluster does not start" writes 1 latest
	for s in $ALL; do need "s$s lacks the latest key" has "$s" latest; done
	if [ "$3" = running ]; then cut_power "$old"; else cut_power $ALL; fi
	rm -rf "${LIVE:?}/s$old"
	cp -a --sparse=always "$WORK/$SIZE/$2/s$old" "$LIVE"
	if [ "$3" = last ]; then
		for s in $rest; do start "$s"; done
		need "the untouched servers take no writes" writes "${rest%%$'\n'*}"
	fi
	start "$old"
	if [ "$3" = first ]; then
		within 6 writes "$old" doomed && acknowledged=yes
		for s in $rest; do start "$s"; done
	fi
	whole() { for s in $ALL; do has "$s" precious && has "$s" latest && ! has "$s" doomed && resolves "$s" || return 1; done; }
	need "data are lost, or the old server does not follow" whole
	need "the old server takes no writes" writes "$old" after
	for s in $ALL; do need "s$s does not get new writes" has "$s" after; done
	need "not all servers vote" members "$old" true
	whole 2>/dev/null || fail "data were lost at the end"
	report=$(c "${rest%%$'\n'*}" status 2>&1 | tee "$LOGS/status" | tr -s ' \n' ' ' | grep -o 'server s[0-9] has dropped its history' | xargs)
	[ "$old$2" != 1new ] && [ "$old$2" != 1joined ] || alone=yes
	case $alone/$acknowledged/$report in
	no/no/ | yes/no/ | "yes/"*"/server s$old has dropped its history") ;;
	*) fail "the old server has acknowledged a write: $acknowledged; status reports: ${report:-nothing}" ;;
	esac
	[ -n "$report" ] || ! grep -q 'drops committed' "$LOGS"/s*.log || fail "entries were dropped without a report"
	echo "passed $NAME: ${report:-nothing dropped}"
}

# inside runs a function in new namespaces. The configuration files contain absolute paths, so each case mounts its own LIVE.
if [ "${1:-}" = inside ]; then
	SIZE=$2 NAME=$(echo "${@:2}" | tr ' ' -) LIVE=$WORK/live
	ALL=$(seq "$SIZE") OTHERS=$(seq 2 "$SIZE") LOGS=$WORK/logs/$NAME
	export CONSUL_HTTP_TOKEN=
	trap 'kill -KILL "${PID[@]}" 2>/dev/null' EXIT
	mkdir -p "$LOGS" "$WORK/$SIZE" && ip link set lo up && mount -t tmpfs live "$LIVE" || exit 1
	if [ $# = 2 ]; then build; else one_case "${@:3}"; fi
	exit
fi

BIN=$(realpath "$1") WORK=$(mktemp -d)
export BIN WORK
mkdir "$WORK/live"
cases() {
	local size server point order
	for size in 3 5; do for server in $(seq $size); do for point in $POINTS; do for order in running first last; do
		echo "$size-$server-$point-$order"
	done; done; done; done | grep -E "${RUN:-}" | tr - ' '
}
run_all() { xargs -r -L1 -P"${JOBS:-4}" unshare --net --mount "$0" inside; }
cases | cut -d' ' -f1 | uniq | run_all && cases | run_all && rm -rf "$WORK"
