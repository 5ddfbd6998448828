#!/bin/bash
# bench-table.sh BINARY DIR: runs the benchmarks behind docs/internals/performance.md, keeps their output in DIR, and prints that
# page's tables. ONLY picks benchmarks, and the others keep their last output. It needs root and an idle machine.
# It fails if a benchmark of this run fails, or if a figure is missing from a benchmark's output.
set -euo pipefail
binary=$(realpath "$1") dir=$(realpath -m "$2") go=${GO:-go}
cd "$(dirname "$0")/.."
mkdir -p "$dir"
export CONSUL_BINARY=$binary ROUNDS=3 SECONDS_EACH=1

bench() { "$go" test -run '^$' -bench "$2" -benchtime "$3" "$1"; }

measure() {
	case $1 in
	dns) PARTS='records resolver steering one latency cluster' scripts/bench-dns.sh "$binary" ;;
	busy) PARTS=busy SECONDS_EACH=2 SETTINGS=two-cores scripts/bench-dns.sh "$binary" ;;
	http) bench ./test/bench 'HTTP$|Scale$|Watchers$|MillionKeys$' 1x ;;
	writes) bench ./store KeyWrites 10240x ;;
	checks) bench ./checks Probe 1s ;;
	mesh) scripts/interop-mesh.sh "$binary" '^TestSpeed$' ;;
	agents) scripts/bench-scale.sh "$binary" ;;
	sites) SITES=40 IDLE=30s scripts/bench-federation.sh "$binary" ;;
	*) echo "there is no such benchmark" && return 1 ;;
	esac
}

failed=()
for name in ${ONLY-dns busy http writes checks mesh agents sites}; do
	echo "bench-table: ${SECONDS}s: $name" >&2
	measure "$name" >"$dir/$name.txt" 2>&1 || failed+=("$name")
	grep -w missed "$dir/$name.txt" >&2 || true
done

# figure BENCHMARK PATTERN [NTH] prints a match of a Perl pattern in a benchmark's output, with three significant digits.
figure() {
	local found
	[ -e "$dir/$1.txt" ] || { echo -n "not run" && return; }
	found=$(grep -oP -- "$2" "$dir/$1.txt" | sed -n "${3:-1}p") || true
	perl -e '$_ = shift // ""; s/^([\d.]+)/0 + sprintf("%.3g", $1)/e or $_ = "MISSING"; s/^(\d+)(\d{3})$/$1,$2/; s/\d\K(?=m?s$)/ /; print' "$found"
}
median() { figure dns "^\Q$1\E +\K[\d.]+(?= of)"; }
metric() { figure "${2:-http}" "[\d.]+(?= \Q$1\E(\s|$))" "${3:-1}"; }
beside() { echo "$(median "$1: consul") µs | $2: $(median "$1: $2") µs"; }
p99() { # load, group of columns: 0 is the server, 1 the client agent, and 2 NSD
	figure busy "^two-cores +$1 +current (?:\|[^|]*){$2}\| +\K[\d.]+"
}
busy() { echo "$(p99 "$1" 0) ms | $(p99 "$1" 1) ms | $(p99 "$1" 2) ms"; }
mesh() { echo "$(figure mesh "$1[^|]*\| \K\d+") $2 | $(figure mesh "$1[^|]*\| \d+ \| \K\d+") $2"; }
agents() { echo "$(figure agents "$1" 1)${2:-} | $(figure agents "$1" 2)${2:-}"; }

tee "$dir/table.md" <<TABLE
## The main figures

| Case | consul | Peer |
|---|---|---|
| CPU for an SRV query of 3 instances | $(beside 'SRV, 3 + 3 records' NSD) |
| CPU for a query among 200,000 services | $(beside '200000 names, A' NSD) |
| CPU for one of 100,000 cached outside names | $(beside cached unbound) |
| 99th percentile of DNS at a server while 200 clients list all checks | $(p99 list200 0) ms | NSD beside it: $(p99 list200 2) ms |
| from a write in one site to the answer in another, on loopback | $(figure sites 'median \K[\d.]+') ms | |
| from a change to the last of 1,000 agents | $(figure agents 'a change is.*, \K[^;]+') | |
| a server's memory for an instance | $(metric KiB/instance) KiB | |

## All figures

| CPU for a DNS query | consul | Peer |
|---|---|---|
| no work at all | | a bare UDP echo: $(median 'A, 3 records: echo') µs |
| A, 3 instances | $(beside 'A, 3 records' NSD) |
| NXDOMAIN | $(beside NXDOMAIN NSD) |
| A, 500 instances | $(beside 'A, a name of 500' NSD), truncated |
| one of 200,000 services, with 1,000 changes a second | $(median 'the same, 1,000 changes/s: consul') µs | |
| one of 100,000 records | $(median '100,000 records: server') µs | NSD: $(median '100,000 records: NSD') µs |
| a weighted answer | $(beside 'weighted, 3' gdnsd) |
| a split | $(median 'split over two datacenters') µs | |
| a failover | $(median 'failover past a lost datacenter') µs | |
| a stale answer | $(median stale) µs | |
| a local name at a client agent | $(median 'the same at a client') µs | |
| a remote name at a client agent | $(median 'A of the other datacenter, client') µs | |
| over TCP, pipelined | $(median 'A over TCP, 8 x 32 pipelined') µs | |
| an uncached outside name | $(beside uncached unbound) |

| Other costs of DNS | consul | Peer |
|---|---|---|
| memory for a cached outside name | $(median 'memory: consul') bytes | unbound: $(median 'memory: unbound') bytes |
| 99th percentile of latency at a server | $(median 'at a server') µs | echo: $(median echo) µs |
| the same at a client agent | $(median 'at a client') µs | |
| queries lost meanwhile at a server | $(figure dns '^overload at a server: lost \K\d+') | |
| the same at a client agent | $(figure dns '^overload at a client: lost \K\d+') | |
| import of 100,000 records | $(figure dns '100000 records took \K\d+') ms | |
| one of them changes, until a client agent answers it | $(figure dns 'large zone.*answered after \K\S+') | |

| 99th percentile of DNS under load | Server | Its client agent | NSD |
|---|---|---|---|
| idle | $(busy idle) |
| 150 changes a second | $(busy changes) |
| 200 clients list all checks | $(busy list200) |
| 64 blocking queries watch that list | $(busy watch64) |
| 200 clients list all services and nodes | $(busy catalog200) |
| 64 clients list all checks through the client agent | $(busy relay64) |
| 2,000 blocking queries wake | $(busy wake2000) |
| 1,000 HTTPS clients reconnect | $(busy https1000) |
| snapshots | $(busy snapshots) |
| drains of single nodes | $(busy drains) |

| HTTP API and storage | consul | Peer |
|---|---|---|
| CPU for a read of a key | $(metric CPU-us/key) µs | ratio to bare \`net/http\`: $(metric key/bare) |
| CPU for the health of 100 instances | $(metric CPU-us/100-instances) µs | ratio to bare \`net/http\`: $(metric 100-instances/bare) |
| the last of 2,000 blocking queries is answered | $(metric 'last-woken-ms(median)') ms | bare \`net/http\`: $(metric 'floor-last-woken-ms(median)') ms |
| memory for a blocking query | $(metric KiB/watcher) KiB | bare \`net/http\`: $(metric floor-KiB/watcher) KiB |
| KV writes a second, 1 writer | $(metric writes/s writes) | bare Raft: $(metric bare-writes/s writes) |
| KV writes a second, 64 writers | $(metric writes/s writes 3) | bare Raft: $(metric bare-writes/s writes 3) |
| a server's memory for a key of 100 bytes | $(metric B/key) bytes | |
| a killed server with 30,000 instances answers DNS | $(metric 'restart-ms(median)') ms | |
| a snapshot of a million keys | $(metric snapshot-s) s | |
| a restart with a million keys | $(metric keys-restart-s) s | |
| CPU for a check over TCP | $(metric cpu-us/op checks 3) µs | |
| CPU for a check over HTTP | $(metric cpu-us/op checks 1) µs | |
| CPU for a check over HTTPS | $(metric cpu-us/op checks 2) µs | |

| Service mesh, both ends | consul | HAProxy |
|---|---|---|
| CPU for a GB | $(mesh 'CPU per GB' ms) |
| CPU for a new connection | $(mesh 'CPU per new connection' µs) |
| memory for an idle connection | $(mesh 'memory per idle connection' KB) |
| time to the first byte | $(mesh 'time to the first byte' µs) |
| 99th percentile of round trips of 1 KB | $(mesh '1 KB round trips' µs) |

| Three servers | 1,000 agents | 10,000 agents |
|---|---|---|
| CPU of all servers before the agents connect, in % of a core | $(agents 'alone: \K[\d.]+') |
| their CPU for an idle agent, in % of a core | $(agents 'idle: \K[\d.]+') |
| their memory for an agent | $(agents 'memory: \K\d+' ' KiB') |
| an idle agent's traffic in a minute, without gossip | $(agents 'traffic: \K\d+' ' bytes') |
| a change has reached all agents | $(agents 'a change is.*, \K[^;]+') |
| all agents have confirmed a drain | $(agents 'a drain is confirmed.* after \K[^;]+') |
| all agents have reported their lookups | $(agents 'of all names after \K[^;]+') |
| all agents are current after a restart of all servers | $(agents 'restarted:.*, \K[^;]+') |

| A hub | With 40 sites | Alone |
|---|---|---|
| CPU when idle, in % of a core | $(figure sites '[\d.]+(?= % for each link)') for each link | $(figure sites 'alone: \K[\d.]+') |
| memory | $(figure sites 'each link, \K\d+') MiB | $(figure sites 'alone:.* \K\d+') MiB |
| an idle link's traffic in a minute | $(figure sites '[\d.]+(?= KB with it)') KB | |
TABLE

status=0
for name in "${failed[@]}"; do
	echo "bench-table: $name has failed; see $dir/$name.txt" >&2
	status=1
done
if grep -q MISSING "$dir/table.md"; then
	echo "bench-table: the outputs in $dir lack the figures that are marked as MISSING" >&2
	status=1
fi
exit $status
