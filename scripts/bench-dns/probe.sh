# Sourced by the parts busy and proxies: builds their load, starts NSD with the same answers, and times and checks answers.

(cd "$here/.." && ${GO:-go} build -o "$dir/busy" "$here/bench-dns/busy.go" "$here/bench-dns/proxies.go" "$here/bench-dns/crowd.go")
fail() { echo "bench-dns: $*" >&2; exit 1; }
busy() { "$dir/busy" -server "$net.21" -binary "$binary" -for "${long}s" "$@"; }
busy zone >"$dir/busy.zone"
start_nsd $nsd consul busy.zone
[ ${#nsdpids[@]} != 0 ] || fail "this part needs NSD"

probe() { # name, address, port, process
	"$dir/gen" -a "$2" -r 2000 -o "$dir/$1.replies" "$3" "$long" 1 s%d.service.consul $many "$4" >"$dir/$1.line"
}
p99() { # name of a probe, options of the check
	grep -q 'lost 0$' "$dir/$1.line" || fail "answers were lost: $(cat "$dir/$1.line")"
	busy "${@:2}" check <"$dir/$1.replies" && cut -d' ' -f6 "$dir/$1.line"
}
goal() { awk -v a="$1" -v b="$2" -v most="$3" 'BEGIN { printf "%.2f (goal %s: %s)", a / b, most, (a <= most * b ? "met" : "missed") }'; }
