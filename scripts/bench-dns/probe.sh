# Sourced by proxies.sh: builds its load, starts NSD with the same answers, and times and checks answers.

(cd "$here/.." && ${GO:-go} build -o "$dir/load" "$here/bench-dns/load.go" "$here/bench-dns/proxies.go" "$here/bench-dns/crowd.go")
load() { "$dir/load" -server "$net.21" -for "${long}s" "$@"; }
load zone >"$dir/load.zone"
start_nsd $nsd consul load.zone
[ ${#nsdpids[@]} != 0 ] || fail "this part needs NSD"

probe() { # name, address, port, process
	"$dir/gen" -a "$2" -r 2000 -o "$dir/$1.replies" "$3" "$long" 1 s%d.service.consul $many "$4" >"$dir/$1.line"
}
p99() { # name of a probe
	grep -q 'lost 0$' "$dir/$1.line" || fail "answers were lost: $(cat "$dir/$1.line")"
	load check <"$dir/$1.replies" && cut -d' ' -f6 "$dir/$1.line"
}
