# Sourced by bench-dns.sh: steered names and the answers of an outage, beside a plain
# answer and beside gdnsd with its weighted plugin.

launch home 11 -server -bootstrap-expect=1 -retry-join-wan=$net.12 -retry-join-wan=$net.13 -hcl 'locality { zone = "a" }'
launch far 12 -server -bootstrap-expect=1 -datacenter=dc2
launch lost 13 -server -bootstrap-expect=1 -datacenter=dc3
for dc in 1 2 3; do
	until_true 60 api 11 "catalog/nodes?dc=dc$dc" >/dev/null 2>&1
	"$dir/fill" -http "$net.1$dc:8500" -fixed -site $dc
done
entry() { curl -fsS -o /dev/null -X PUT -d "$1" "http://$net.11:8500/v1/config"; }
entry '{"Kind": "traffic-policy", "Name": "weighted", "Weighted": true}'
entry '{"Kind": "traffic-policy", "Name": "weighted-many", "Weighted": true}'
for name in alias sticky split; do entry '{"Kind": "service-resolver", "Name": "'$name'", "Redirect": {"Service": "web"}}'; done
entry '{"Kind": "traffic-policy", "Name": "sticky", "Sticky": true}'
entry '{"Kind": "traffic-policy", "Name": "split", "Prefer": "zone", "Split": [{"Weight": 90}, {"Weight": 10, "Datacenter": "dc2"}]}'
entry '{"Kind": "service-resolver", "Name": "standby",
	"Failover": {"*": {"Targets": [{"Service": "web", "Datacenter": "dc3"}, {"Service": "web", "Datacenter": "dc2"}]}}}'
"$dir/gen" -a $net.11 8600 0.5 1 web.service.dc3.consul 0 "${pid[home]}" >/dev/null
kill -KILL "${pid[lost]}"
wait "${pid[lost]}" 2>/dev/null || true
until_true 60 grep -q 'a datacenter is lost' "$dir/home.log"

# gdnsd takes at most 64 addresses for a weighted name, so the name of 500 is compared with one of 64.
mkdir -p "$dir/gdnsd/zones"
weights() { for ((i = 0; i < $1; i++)); do echo "i$i => [10.1.0.$i, $((1 + i % 9))]"; done; }
cat >"$dir/gdnsd/config" <<CONF
options => {
  listen => $net.14:8600, udp_threads => 1, tcp_threads => 1, disable_cookies => true
  udp_rcvbuf => 1048576 # its maximum; with the default it drops queries, and works on a shorter queue than consul
  run_dir => $dir/gdnsd/run, state_dir => $dir/gdnsd/state
}
plugins => { weighted => { few => { $(weights 3) }, many => { $(weights 64) } } }
CONF
cat >"$dir/gdnsd/zones/consul" <<'ZONE'
@ 60 SOA ns hostmaster 1 3600 600 86400 60
@ 60 NS ns
ns 60 A 127.0.0.1
weighted.service 60 DYNA weighted!few
weighted-many.service 60 DYNA weighted!many
ZONE
gdnsd=
if command -v gdnsd >/dev/null; then
	gdnsd -c "$dir/gdnsd" start >"$dir/gdnsd.log" 2>&1 &
	pids+=($!); gdnsd=$!
	until_true 30 "$dir/gen" -a $net.14 8600 0.1 1 weighted.service.consul 0 $gdnsd >/dev/null
else
	echo "gdnsd is not there (apt-get install gdnsd): its rows are left out" >&2
fi

steered() { at "$1" 11 "$seconds" "" "${3:-1}" "$2.consul" 0 "${pid[home]}"; } # what, name, type
weighted() { # instances, suffix of the weighted name, plain name
	local seconds=0.4 # the servers differ less than the machine does within seconds, so they take many short turns
	for _ in $(seq 10); do
		[ -z "$gdnsd" ] || at "weighted, $1: gdnsd" 14 $seconds "" 1 "weighted$2.service.consul" 0 $gdnsd
		steered "weighted, $1: consul" "weighted$2.service"
		steered "plain, $1: consul" "$3.service"
	done
}
for ((r = 1; r <= rounds; r++)); do
	echo "round $r: steering"
	weighted 3 "" web
	weighted 500 -many many
	steered "SRV, weighted, 3" weighted.service 33
	steered "SRV, plain, mixed case" wEb.SeRvIcE 33
	steered "sticky" sticky.service
	steered "split over two datacenters" split.service
	steered "redirect" alias.service
	steered "failover past a lost datacenter" standby.service
	steered "stale" web.service.dc3
	steered "any" web.service.any
	steered "all" web.service.all
done
for n in 3 500; do
	[ -z "$gdnsd" ] || ratio "weighted, $n: consul" "weighted, $n: gdnsd"
	ratio "weighted, $n: consul" "plain, $n: consul"
done
medians 1 "us of CPU a query"
kill "${pid[home]}" "${pid[far]}" $gdnsd
