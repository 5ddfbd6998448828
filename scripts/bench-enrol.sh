#!/bin/bash
# bench-enrol.sh BINARY [COUNT]: enrols COUNT client agents (default 200, at most 250) at once with one invitation, and starts them.
# It prints when all are enrolled, and when all have their service in the server's DNS. It needs root, and about 30 MB for each agent.
set -euo pipefail
[ -n "${IN_NAMESPACE:-}" ] || IN_NAMESPACE=1 exec unshare --net --pid --fork --kill-child "$0" "$@"
consul=$(realpath "$1") count=${2:-200} work=$(mktemp -d) agents=()
trap 'kill -KILL "${agents[@]}"; wait 2>/dev/null; rm -rf "$work"' EXIT
ip link set lo up
cd "$work"

# With the default timers, the gossip of 200 processes alone overloads two cores.
gossip='gossip_lan { probe_interval = "10s" probe_timeout = "5s" gossip_interval = "2s" }'

# start NAME [PREFIX...] starts an agent.
start() {
	"${@:2}" "$consul" agent -config-dir="$1/config" -hcl 'service { name = "web" }' -hcl "$gossip" >"$1.log" 2>&1 &
	agents+=($!)
}

# await_instances waits until DNS has that many instances of the service.
await_instances() {
	until [ "$(dig @127.0.0.1 -p 8600 +tcp +short web.service.consul | grep -c '^127')" = "$1" ]; do
		[ $SECONDS -lt 300 ] || { echo "DNS does not have $1 instances after 300 s" >&2; exit 1; }
		sleep 0.5
	done
}

"$consul" init -dir=server -node=server -bind=127.0.0.1 -service=web >/dev/null
echo 'limits { rpc_max_conns_per_client = 1000 }' >server/config/limits.hcl # all agents dial from 127.0.0.1
start server
await_instances 1
"$consul" invite -token-file=server/token -uses="$count" -service=web >invitation
SECONDS=0
seq "$count" | xargs -P0 -I{} "$consul" enroll -file=invitation -dir=client-{} -node=client-{} -bind=127.0.1.{} >/dev/null
echo "$count machines are enrolled after $SECONDS s"
# The server would have a machine of its own. With equal priority it gets a hundredth of a CPU.
for i in $(seq "$count"); do start "client-$i" nice -n 19 env GOMAXPROCS=1; done
await_instances $((count + 1))
echo "all are in DNS after $SECONDS s"
