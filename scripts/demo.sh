#!/bin/bash
# demo.sh BINARY DIR: two datacenters on loopback addresses of this machine, each
# with SERVERS servers (default 3) and a client that has services; asks a name of
# the one at the other, shows a split and a drain, prints what to try, and stays until Ctrl-C. Linux only:
# elsewhere loopback has one address.
set -euo pipefail
binary=$1 dir=$2 servers=${SERVERS:-3}
command -v dig >/dev/null || { echo "dig is needed to show the answers (Debian: apt install bind9-dnsutils)" >&2; exit 1; }
here=$(dirname "$0")
. "$here/agents.sh"
refuse_if_taken 127.0.1.1
rm -rf "$dir/dc1" "$dir/dc2"
mkdir -p "$dir"
install "$here/../systemd/mesh-redirect" "$dir/"

node() { # DATACENTER NAME ADDRESS FLAGS...
	mkdir -p "$dir/$1/$2/config"
	agent "$1/$2" -ui -datacenter="$1" -node="$2" -bind="$3" -client="$3" -config-dir="$dir/$1/$2/config" "${@:4}"
}

for n in 1 2; do
	join=() wan=()
	for i in $(seq "$servers"); do
		join+=("-retry-join=127.0.$n.$i")
		wan+=("-retry-join-wan=127.0.1.$i" "-retry-join-wan=127.0.2.$i")
	done
	for i in $(seq "$servers"); do
		node "dc$n" "server-$i" "127.0.$n.$i" -server -bootstrap-expect="$servers" -hcl='primary_datacenter = "dc1"' "${join[@]}" "${wan[@]}"
	done
	mkdir -p "$dir/dc$n/client/config"
	cat >"$dir/dc$n/client/config/services.hcl" <<HCL
service {
  name = "web"
  port = 8080
  tags = ["dc$n"]
  check {
    name   = "web reports"
    ttl    = "8760h"
    status = "passing"
  }
  connect {
    sidecar_service {
      proxy { local_service_address = "127.0.$n.100" }
    }
  }
}
service {
  name = "shop"
  port = 8080
}
HCL
	# This machine has one redirect, and it leads to the client of dc1.
	if [ $n = 1 ]; then cat <<HCL; else echo 'connect { builtin_proxy = true, redirect_port = -1 }'; fi >"$dir/dc$n/client/config/mesh.hcl"
connect { builtin_proxy = true }
service {
  name = "shell"
  connect {
    user = "$(id -u)"
    sidecar_service {
      proxy {
        upstreams = [{ destination_name = "web", datacenter = "dc2", local_bind_address = "127.0.1.100", local_bind_port = 9191 }]
      }
    }
  }
}
HCL
	"$here/demo-web.pl" "127.0.$n.100:8080" "hello from web in dc$n" &
	others+=($!)
	node "dc$n" client "127.0.$n.100" "${join[@]}"
done

cat >"$dir/failover.hcl" <<'HCL'
Kind     = "traffic-policy"
Name     = "web"
Failover = ["dc2"]
HCL

cat >"$dir/split.hcl" <<'HCL'
Kind  = "traffic-policy"
Name  = "shop"
Split = [{ Weight = 90, Datacenter = "dc1" }, { Weight = 10, Datacenter = "dc2" }]
HCL

# across FROM TO: asks the client of one datacenter for the service of the other.
across() { dig +short +time=2 +tries=1 "@127.0.$1.100" -p 8600 "web.service.dc$2.consul" SRV 2>/dev/null | grep -v '^;' || true; }
joined() { [ -n "$(across 1 2)" ] && [ -n "$(across 2 1)" ]; }
await joined || give_up "the datacenters did not find each other"

# count: asks the client of dc1 for the shop 200 times, and counts the answers.
count() { dig +short @127.0.1.100 -p 8600 $(printf 'shop.service.consul %.0s' $(seq 200)) | sort | uniq -c; }
export CONSUL_HTTP_ADDR=127.0.1.100:8500
"$binary" config write "$dir/split.hcl" >/dev/null
for _ in $(seq 50); do
	split=$(count)
	[[ $split != *127.0.2.100* ]] || break
	sleep 0.2
done
"$binary" drain -datacenter=dc1 -service=shop -for=3s -reason=demo >/dev/null
sleep 0.5
drained=$(count)
for _ in $(seq 50); do # the hints below assume that the drain has ended
	[[ $(count) != *127.0.1.100* ]] || break
	sleep 0.2
done

stay <<TEXT
Two datacenters run on this machine, after $SECONDS seconds:
  dc1: servers at $(seq -s " " -f 127.0.1.%g "$servers"), a client at 127.0.1.100
  dc2: servers at $(seq -s " " -f 127.0.2.%g "$servers"), a client at 127.0.2.100

The client of dc1, asked for a service of dc2:
  dig +short @127.0.1.100 -p 8600 web.service.dc2.consul SRV
$(across 1 2 | sed 's/^/    /')

A traffic policy ($dir/split.hcl) splits the service "shop" 90:10. These are 200 lookups:
$split
The same during "consul drain -datacenter=dc1 -service=shop -for=3s":
$drained

The web UI is at http://127.0.1.100:8500/ui/. Try in a second shell:
  export CONSUL_HTTP_ADDR=$CONSUL_HTTP_ADDR
  $binary explain shop.service.consul
  dig @127.0.2.100 -p 8600 web.service.dc1.consul SRV
  dig @127.0.1.100 -p 8600 +short web.service.all.consul
  $binary federation status
  $binary catalog services -datacenter=dc2
Your user is the service "shell" of dc1. Reach web of dc2 over mutual TLS, by port and by name, then deny it:
  curl 127.0.1.100:9191
  sudo $dir/mesh-redirect start      # afterwards: stop
  curl --resolve web.virtual.dc2.consul:80:\$(dig @127.0.1.100 -p 8600 +short web.virtual.dc2.consul) web.virtual.dc2.consul
  $binary intention create -deny shell web
Let web fail over from dc1 to dc2:
  $binary config write $dir/failover.hcl
  curl -X PUT http://127.0.1.100:8500/v1/agent/check/fail/service:web
  dig @127.0.1.100 -p 8600 +short web.service.consul
Make the service of dc2 fail, ask for it at dc1 again, then heal it:
  curl -X PUT http://127.0.2.100:8500/v1/agent/check/fail/service:web
  curl -X PUT http://127.0.2.100:8500/v1/agent/check/pass/service:web
Make the client of dc2 leave, which removes its services, and start it again:
  $binary leave -http-addr=127.0.2.100:8500
  $dir/start
Kill all of dc2, and start it again. Meanwhile dc1 gives its last answers, which dig without +short shows as "Stale Answer":
  kill -9 \$(cat $dir/dc2/*/pid)
  $dir/start
Logs: $dir/*/*/log
Ctrl-C ends all of it.
TEXT
