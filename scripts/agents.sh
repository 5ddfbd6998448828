# shellcheck shell=bash
# run.sh and demo.sh source this file to run agents until Ctrl-C. They set binary and dir first.
# shellcheck disable=SC2154
names=() commands=() pids=() others=() # pids has an empty entry for an agent that has ended; others are further processes to end

# refuse_if_taken ADDRESS: fails if the HTTP port is in use at that address.
refuse_if_taken() {
	if (exec 3<>"/dev/tcp/$1/8500") 2>/dev/null; then
		echo "something already answers on $1:8500; stop the other make run, make demo or agent first" >&2
		exit 1
	fi
}

# agent NAME FLAGS...: starts an agent that has its data, log and pid in $dir/NAME.
agent() {
	mkdir -p "$dir/$1"
	: >"$dir/$1/log"
	names+=("$1")
	commands+=("$(printf '%q ' "$binary" agent -data-dir="$dir/$1/data" "${@:2}")")
	launch $((${#names[@]} - 1))
}

# Each agent gets a process group of its own. Ctrl-C then reaches only this script, which tells the agents once: a second signal would end
# them by force.
launch() { # INDEX
	set -m
	eval "exec ${commands[$1]}" >>"$dir/${names[$1]}/log" 2>&1 </dev/null &
	set +m
	pids[$1]=$!
	echo $! >"$dir/${names[$1]}/pid"
	disown
}

# all_running fails if an agent has ended since the last call, and reports that agent with the end of its log.
all_running() {
	local i status=0
	for i in "${!pids[@]}"; do
		if [ -z "${pids[i]}" ] || kill -0 "${pids[i]}" 2>/dev/null; then continue; fi
		pids[i]='' status=1
		rm -f "$dir/${names[i]}/pid"
		echo "The agent ${names[i]} has ended. The last line of $dir/${names[i]}/log is:"
		tail -n 1 "$dir/${names[i]}/log" | sed 's/^/  /'
	done >&2
	return $status
}

# await COMMAND...: repeats a command until it succeeds. It fails if an agent ends, or after a minute.
await() {
	local until=$((SECONDS + 60))
	until "$@"; do
		all_running && [ $SECONDS -lt $until ] || return 1
		sleep 0.2
	done
}

# give_up TEXT: fails with that text and the last warnings of the agents.
give_up() {
	local name
	echo "$1; the logs below $dir say:" >&2
	for name in "${names[@]}"; do grep -E 'ERROR|WARN|==>' "$dir/$name/log" | tail -n 5 | sed "s|^|$name: |" >&2 || true; done
	exit 1
}

# stay prints its standard input, and reports agents that end. The program $dir/start starts them again. If none has ended, its request holds
# for five seconds, because "consul leave" returns before the agent's process exits.
stay() {
	local i until=0
	trap 'until=$((SECONDS + 5))' USR1
	printf '#!/bin/sh\nkill -USR1 %d && echo "Starting the agents that have ended."\n' $$ >"$dir/start"
	chmod +x "$dir/start"
	cat
	while sleep 0.2 || true; do
		all_running || echo "The rest keeps running. To start the agent again, run $dir/start"
		[ $SECONDS -lt $until ] || continue
		for i in "${!pids[@]}"; do
			[ -z "${pids[i]}" ] || continue
			until=0
			launch "$i"
			echo "The agent ${names[i]} is starting again."
		done
	done
}

finish() {
	local name pid until=$((SECONDS + 10))
	trap '' INT TERM
	[ ${#names[@]} = 0 ] || rm -f "$dir/start" # a refused run leaves the files of the running one alone
	for name in "${names[@]}"; do rm -f "$dir/$name/pid"; done
	for pid in "${pids[@]}" "${others[@]}"; do kill -TERM "$pid" 2>/dev/null || true; done
	for pid in "${pids[@]}"; do
		while kill -0 "$pid" 2>/dev/null; do
			[ $SECONDS -lt $until ] || kill -KILL "$pid" 2>/dev/null || true
			sleep 0.05
		done
	done
}
trap finish EXIT
trap 'exit 0' INT TERM
