# Sourced by the setups of enrolled clusters. The page's commands then run as the user "reader", who has no token.
enrolled=true
cd "$W/work"

# share PROGRAMS: lets every user of this machine run programs, which may be below a directory that only root can enter.
share() {
	local program
	for program; do
		touch "/run/packaged/$program"
		mount --bind "$(readlink -f "$(command -v "$program")")" "/run/packaged/$program"
	done
}
export -f share

# package NAMES: gives machines the package's configuration, and runs its script. /run/packaged makes systemctl use the unit's user.
package() {
	at "$1" <<-'END'
		[ ! -d /run/packaged ] || exit 0
		rm -rf /etc/resolv.conf /var/lib/consul /var/lib/consul-snapshots
		echo 'nameserver 10.0.0.53' >/etc/resolv.conf
		echo "reader:x:1990:1990::$HOME:/bin/bash" >>/etc/passwd
		echo 'reader:x:1990:' >>/etc/group
		mkdir -p /run/systemd/system /run/packaged
		share consul
		cp "$TOP"/test/docs/testdata/bin/* /run/packaged/
		install -d -o consul -g consul /run/consul # the unit's RuntimeDirectory
		chmod 0750 /etc/consul.d
		rm /etc/consul.d/quick.hcl # "consul init" refuses other files
		install -m 0640 "$TOP/configs/samples/consul.d/agent.hcl" /etc/consul.d/
		sh "$TOP/packaging/scripts/after-install.sh" configure "" >/dev/null
	END
}

# init [FLAGS]: makes the page's first machine the first server.
init() {
	package "$here"
	consul init "$@" >/dev/null
	consul operator autopilot set-config -server-stabilization-time=1s >/dev/null
}

# enroll NAMES [FLAGS]: invites machines with these flags of "consul invite", and enrols them.
enroll() {
	local name names=$1
	shift
	package "$names"
	for name in ${names//,/ }; do
		consul invite "$@" >"$W/$name.invitation" 2>"$W/out" || { cat "$W/out" && false; }
	done
	cat >"$W/enroll.sh" <<-'END'
		echo 'performance { leave_drain_time = "0s" }' >/etc/consul.d/quick.hcl
		consul enroll -file="$W/$(hostname).invitation" >/dev/null
	END
	together "$names" "$W/enroll.sh"
}

# voters COUNT: waits until the datacenter has that many voters.
voters() {
	until [ "$(consul operator raft list-peers | grep -c ' true ')" = "$1" ]; do sleep 0.2; done
}

# configure NAME FILE [restart]: writes the standard input to /etc/consul.d/FILE, and reloads or restarts the agent.
configure() {
	cat >"$W/configure.hcl"
	put "$1" "$W/configure.hcl" "/etc/consul.d/$2"
	at "$1" <<<"systemctl ${3:-reload} consul"
}

# as_reader NAMES SCRIPT: runs a script in the reader's shell at machines. Each machine's shell keeps its own variables.
# The two capabilities are for bin/sudo. They open no file.
as_reader() {
	local name caps=+setuid,+setgid enter
	for name in ${1//,/ }; do
		enter=()
		[ "$name" = "$here" ] || enter=(nsenter -t "${pids[$name]}" -n -m -u)
		"${enter[@]}" setpriv --reuid=reader --regid=reader --clear-groups --inh-caps=$caps --ambient-caps=$caps \
			env -i W="$W" TOP="$TOP" PATH="/run/packaged:$PATH" HOME="$HOME" LC_ALL="$LC_ALL" \
			bash "$errexit" -Euo pipefail "$W/shell.sh" "$2" || return
	done
}

# begin: hands the machines over to the reader.
begin() {
	cat >"$W/shell.sh" <<-'END'
		[[ $- != *e* ]] || trap 'echo "failed on $(hostname): $BASH_COMMAND" >&2' ERR
		cd "$W/work"
		[ ! -e "$W/shells/$(hostname)" ] || . "$W/shells/$(hostname)"
		. "$1"
		set -- $?
		declare -p $(compgen -e) $(compgen -v | sed -n '/^[a-z]/p') >"$W/shells/$(hostname).$$"
		mv "$W/shells/$(hostname).$$" "$W/shells/$(hostname)"
		exit "$1"
	END
	mkdir "$W/shells"
	chown reader: "$W" "$W/shells" "$W/work"
	chmod a+x "$(dirname "$W")"
	run=as_reader
}
