#!/bin/bash
# run.sh BINARY DIR: starts the two datacenters of configs/samples on loopback, with their data below DIR. It prints a lookup across them
# and what to try, and stays until Ctrl-C.
set -euo pipefail
binary=$1 dir=$2 here=$(dirname "$0")
samples=$here/../configs/samples
. "$here/agents.sh"
refuse_if_taken 127.0.0.1
export CONSUL_HTTP_ADDR=127.0.0.1:8500

mkdir -p "$dir/dc1"
[ ! -d "$dir/data" ] || [ -e "$dir/dc1/data" ] || mv "$dir/data" "$dir/dc1/" # the place of dc1's data until 0.7.0
lists_web() { "$binary" catalog services -datacenter="$1" 2>/dev/null | grep -x web >/dev/null; }
registered() { "$binary" services register "$samples/consul.d/services.hcl" >"$dir/register.log" 2>&1 && lists_web dc1; }
agent dc1 -config-file="$samples/dc1.hcl"
await registered || give_up "dc1 did not accept the sample services (see $dir/register.log)"

lookup='dig @127.0.0.1 -p 8600 +short web.service.dc2.consul SRV'
answered() { answer=$($lookup | grep -v '^;' | sort); }
agent dc2 -config-file="$samples/dc2.hcl"
if ! await lists_web dc2; then # dc1 is useful alone, such as on a system whose loopback has only one address
	answer="dc2 has not joined; see $dir/dc2/log"
elif ! command -v dig >/dev/null; then
	answer="dig is not installed (Debian: apt install bind9-dnsutils)"
elif ! await answered; then
	give_up "dc1 does not resolve the service of dc2"
fi

stay <<TEXT
Two datacenters run on this machine, with one server each:
  dc1 at 127.0.0.1, from configs/samples/dc1.hcl and consul.d/services.hcl
  dc2 at 127.0.0.2, from configs/samples/dc2.hcl

dc1 knows the healthy instances of "web" in dc2:
  $lookup
    ${answer//$'\n'/$'\n    '}

The web UI is at http://127.0.0.1:8500/ui/. Try these commands in a second shell, and repeat the lookup after each.
Fail a check in dc2, which takes one instance out of the answer, and heal it:
  curl -X PUT http://127.0.0.2:8500/v1/agent/check/fail/service:web-2
  curl -X PUT http://127.0.0.2:8500/v1/agent/check/pass/service:web-2
Kill dc2, and start it again. Meanwhile dc1 gives its last answer, which dig without +short shows as "Stale Answer":
  kill -9 \$(cat $dir/dc2/pid)
  $dir/start
Make dc2 leave, which removes its names, and start it again:
  $binary leave -http-addr=127.0.0.2:8500
  $dir/start
Look at dc1 itself:
  dig @127.0.0.1 -p 8600 web.service.consul SRV
  curl http://127.0.0.1:8500/v1/health/service/web?pretty
  $binary status
Logs: $dir/dc*/log
Ctrl-C ends all of it.
TEXT
