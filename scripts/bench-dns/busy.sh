# Sourced by bench-dns.sh: how long answers take while a server with 20,000 services works, at the server and then at a
# client agent. NSD is asked at the same time. It shares the machine's load but none of the agent's work.

long=${SECONDS_EACH:-4} loads=(idle changes listings snapshots drains)
. "$here/bench-dns/probe.sh"

under_loads() { # which binary, role, last byte of the address, number of names to ask for
	local many=$4 load worker peer ours theirs
	for _ in 1 2 3; do "$dir/gen" -a "$net.$3" -w 64 -e 8600 30 1 s%d.service.consul $many "${pid[$2]}" >/dev/null; done
	for load in "${loads[@]}"; do
		local what="$1 $2, $load" drains=false
		[ "$load" != drains ] || drains=true
		busy -agent "$net.$3" "$load" >"$dir/done" & pids+=($!); worker=$!
		probe nsd 127.0.0.1 $nsd "${nsdpids[0]}" & pids+=($!); peer=$!
		probe agent "$net.$3" 8600 "${pid[$2]}" || fail "$what: the agent does not answer"
		wait $peer || fail "$what: NSD does not answer"
		wait $worker || fail "$what: the load has failed"
		ours=$(p99 agent -drains=$drains) || fail "$what: the agent has lost an answer or given a wrong one"
		theirs=$(p99 nsd) || fail "$what: NSD has lost an answer or given a wrong one"
		printf '%-34s p99 %6d us, NSD %6d us, %d operations\n' "$what" "$ours" "$theirs" "$(<"$dir/done")"
		echo "$1 $2 $load $ours $theirs $(<"$dir/done")" >>"$dir/busy.rows"
	done
}
leads() { api 21 status/leader 2>/dev/null | grep -q 8300; }
follows() { api 22 catalog/service/s0 2>/dev/null | grep -q n0; }
busy_round() { # which binary, its file
	local binary=$2
	launch server 21 -server -bootstrap-expect=1
	until_true 60 leads
	busy fill
	under_loads "$1" server 21 20000
	busy -agent "$net.21" undrain
	launch client 22 -retry-join=$net.21
	until_true 60 follows
	under_loads "$1" client 22 3200 # A client agent follows at most 4,096 names, and asks a server for the others.
	kill -9 "${pid[server]}" "${pid[client]}"
	wait "${pid[server]}" "${pid[client]}" 2>/dev/null || true
	rm -rf "$dir/server" "$dir/client"
}

for ((r = 1; r <= rounds; r++)); do
	echo "round $r: 2,000 queries a second at a busy agent and at NSD"
	busy_round current "$binary"
	[ -z "${FORMER:-}" ] || busy_round former "$(readlink -f "$FORMER")"
done

middle() { # which binary, role, load, field: 4 = p99, 5 = NSD's, 6 = operations
	grep "^$1 $2 $3 " "$dir/busy.rows" | cut -d' ' -f"$4" | sort -n | sed -n "$((rounds / 2 + 1))p"
}
echo "medians of $rounds rounds, p99; NSD's counts as at least 250 us"
less=
for role in server client; do
	for load in "${loads[@]}"; do
		ours=$(middle current $role "$load" 4) theirs=$(middle current $role "$load" 5) work=$(middle current $role "$load" 6)
		echo "busy $role, $load: $ours us, NSD $theirs us, $work operations; ratio to NSD $(goal "$ours" $((theirs > 250 ? theirs : 250)) 2)"
		[ -n "${FORMER:-}" ] || continue
		before=$(middle former $role "$load" 4) work_before=$(middle former $role "$load" 6)
		to_former=$(goal "$ours" "$before" 0.5)
		case $load in idle | changes) to_former=${to_former%% *} ;; esac # These two have no such goal.
		echo "    former: $before us, NSD $(middle former $role "$load" 5) us, $work_before operations; ratio to former $to_former"
		[ "$work" -ge "$work_before" ] || less+=" $load ($role)"
	done
done
[ -z "$less" ] || fail "the server has done less work than the former one in:$less"
