first fra-1 10.0.0.1
machine fra-2 10.0.0.2
machine spare 10.0.0.9
cd "$W/work"

# at NAMES: runs the commands on the standard input at machines.
at() {
	cat >"$W/at.sh"
	on "$1" "$W/at.sh"
}

# Each machine gets the package's configuration, and runs its script. /run/packaged makes systemctl use the unit's user.
at fra-1,fra-2,spare <<'END'
rm -rf /etc/consul.d /var/lib/consul /var/lib/consul-snapshots
mkdir -p /run/systemd/system /run/packaged
touch /run/packaged/consul
mount --bind "$(readlink -f "$W/bin/consul")" /run/packaged/consul
install -d -m 0750 /etc/consul.d
install -m 0640 "$TOP/configs/samples/consul.d/agent.hcl" /etc/consul.d/
sh "$TOP/packaging/scripts/after-install.sh" configure "" >/dev/null
END

at fra-1 <<'END'
consul init -datacenter=fra
cp /etc/consul.token management.token
consul invite -server >fra-2.invitation
consul invite -uses=5 >/dev/null
END
at fra-2 <<<'consul enroll -file=fra-2.invitation'
