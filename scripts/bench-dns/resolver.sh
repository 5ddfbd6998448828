# Sourced by bench-dns.sh: outside names at an agent, at unbound and at dnsmasq, which all forward to the same NSD.

printf '$ORIGIN outside.example.\n$TTL 3600\n@ SOA ns.example. hostmaster 1 3600 600 86400 10\n@ NS ns.example.\n* A 192.0.2.1\n' >"$dir/outside.zone"
outside=$((nsd + 2)) cached=100000
start_nsd $outside outside.example outside.zone

declare -A host=([consul]=21 [unbound]=22 [dnsmasq]=23)
resolvers=(consul)
for program in unbound dnsmasq; do
	if command -v $program >/dev/null; then
		resolvers+=($program)
	else
		echo "$program is not there: its rows are left out" >&2
	fi
done

# Each has room for about twice the names that are measured. unbound does not validate, since the agent does not.
start_consul() {
	rm -rf "$dir/consul"
	launch consul ${host[consul]} -server -bootstrap-expect=1 -recursor=127.0.0.1:$outside \
		-hcl "dns_config { recursor_cache_size = $((2 * cached)) }"
}
start_unbound() {
	cat >"$dir/unbound.conf" <<CONF
server:
  interface: $net.${host[unbound]}@8600
  username: ""
  chroot: ""
  directory: "$dir"
  pidfile: ""
  use-syslog: no
  num-threads: 1
  so-rcvbuf: 4m
  module-config: "iterator"
  do-not-query-localhost: no
  msg-cache-size: 64m
  rrset-cache-size: 64m
forward-zone:
  name: "."
  forward-addr: 127.0.0.1@$outside
CONF
	unbound -d -c "$dir/unbound.conf" >"$dir/unbound.log" 2>&1 &
	pid[unbound]=$! pids+=($!)
}
start_dnsmasq() {
	dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file= --log-facility=- --no-resolv --no-hosts --bind-interfaces \
		--listen-address=$net.${host[dnsmasq]} --port=8600 --server=127.0.0.1#$outside --cache-size=$((2 * cached)) >"$dir/dnsmasq.log" 2>&1 &
	pid[dnsmasq]=$! pids+=($!)
}
ask() { "$dir/gen" -a "$net.${host[$1]}" $2 8600 "$3" 1 "$4.outside.example" "$5" "${pid[$1]}"; } # resolver, options, seconds, label, count
resolves() { ask "$1" "-w 32" 0.1 first 0 | grep -q ' 1.0 records'; }
resident() { awk '$1 == "RssAnon:" { print $2 * 1024 }' "/proc/${pid[$1]}/status"; }
stop() { kill "${pid[$1]}" && wait "${pid[$1]}" || true; }

restart() {
	[ -z "${pid[$1]:-}" ] || stop "$1"
	"start_$1"
	until_true 60 resolves "$1"
}
# fill starts a resolver, asks it once for each name, and prints by how much it has grown for each.
fill() {
	local before line
	restart "$1"
	before=$(resident "$1")
	line=$(ask "$1" "-w 64 -e" 300 h%d $cached)
	shown "memory: $1" echo "$((($(resident "$1") - before) / cached)) bytes | ${line##*|}"
}
compare() { # the start of the rows
	local other
	for other in "${resolvers[@]:1}"; do ratio "$1: consul" "$1: $other"; done
}
turns() { # what, options of gen, labels, count
	local resolver
	for resolver in "${resolvers[@]}"; do shown "$1: $resolver" ask "$resolver" "$2" 1 "$3" "$4"; done
}

for ((r = 1; r <= rounds; r++)); do
	for resolver in "${resolvers[@]}"; do fill "$resolver"; done
done
compare memory
medians 1 "bytes of resident memory for each of $cached cached names"

for ((r = 1; r <= rounds * 3; r++)); do turns cached "" h%d $cached; done
for ((r = 1; r <= rounds * 3; r++)); do
	[ -z "${pid[dnsmasq]:-}" ] || restart dnsmasq # with a full cache it loses most queries
	turns uncached "-w 64 -e" "u%d.round$r" 1000000000
done
compare cached
compare uncached
medians 1 "us of CPU a query"
for resolver in "${resolvers[@]}"; do stop "$resolver"; done
