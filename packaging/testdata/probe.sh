#!/bin/bash
# Runs as a service of the booted root; each step that went well is a line of
# /probe-steps. However it ends, the root is switched off.
exec >/probe.log 2>&1 </dev/null
trap 'journalctl --no-pager -u consul -u consul-proxy | tail -n 30; systemctl poweroff --no-block' EXIT
set -ex
export DEBIAN_FRONTEND=noninteractive
step() { echo "$*" >>/probe-steps; }
pid() { systemctl show --property=MainPID --value "${1:-consul}"; }
answers() {
	for _ in $(seq 300); do
		if [ "$(dig +short +time=1 +tries=1 @127.0.0.1 -p 8600 consul.service.consul)" = 127.0.0.1 ]; then return; fi
		sleep 0.2
	done
	return 1
}
step booted
dpkg -i /older.deb
[ "$(systemctl is-active consul)" = inactive ]
step installed
systemctl enable --now consul # returns when the agent has said READY=1
systemctl is-active consul
step started
first=$(pid)
[ "$(stat -c %U "/proc/$first")" = consul ]
grep -q '^NoNewPrivs:[[:space:]]*1$' "/proc/$first/status"
grep -q '^CapEff:[[:space:]]*0000000000000400$' "/proc/$first/status" # NET_BIND_SERVICE alone
step user
answers
curl -fsSL http://127.0.0.1:8500/ui/ | grep -q '<html'
step answers
systemctl reload consul
systemctl is-active consul
[ "$(pid)" = "$first" ]
step reloaded
# Two more agents on this machine, of which one is off.
for name in east west; do
	install -d -m 0750 -g consul "/etc/consul@$name.d"
	cat >"/etc/consul@$name.d/agent.hcl" <<-'END'
		bind_addr = "127.0.0.1"
		ports { http = 18500, dns = 18600, grpc = -1, serf_lan = 18301 }
	END
done
systemctl enable --now consul@east
systemctl enable consul@west
instance=$(pid consul@east)
# Owners and modes that an operator has chosen stay.
cd /etc/consul.d
touch mine.json theirs.hcl
chgrp adm agent.hcl mine.json
chown consul: theirs.hcl
chmod 0755 .
chmod 0644 agent.hcl
chmod 0440 mine.json
chmod 0600 theirs.hcl
usermod -a -G adm consul
modes() { stat -c '%n %A %U:%G' /etc/consul.d /etc/consul.d/*; }
chosen=$(modes)
# With the page's pin a higher version of another vendor does not replace the package.
# The list is what apt has after an update; nothing is fetched.
candidate() { apt-cache policy consul | sed -n 's/^ *Candidate: //p'; }
own=$(candidate)
sed -n '/^Package: consul$/,/^Pin-Priority:/p' /usr/share/doc/consul/docs/guides/install.md >/pin
host=$(sed -n 's/^Pin: origin //p' /pin)
echo "deb [trusted=yes] http://$host bookworm main" >/etc/apt/sources.list.d/other.list
cat >"/var/lib/apt/lists/${host}_dists_bookworm_main_binary-$(dpkg --print-architecture)_Packages" <<END
Package: consul
Version: 99.0.0-1
Architecture: $(dpkg --print-architecture)
Maintainer: other
Filename: consul.deb
Size: 1
Description: other

END
[ "$(candidate)" = 99.0.0-1 ]
mv /pin /etc/apt/preferences.d/consul
[ "$(candidate)" = "$own" ]
dpkg -i /newer.deb
systemctl is-active consul
[ "$(pid)" != "$first" ]
systemd-tmpfiles --create --boot consul.conf
[ "$(modes)" = "$chosen" ]
[ "$(systemctl is-enabled consul)" = enabled ]
systemctl is-active consul@east
[ "$(pid consul@east)" != "$instance" ]
instance=$(pid consul@east)
[ "$(systemctl is-active consul@west)" = inactive ]
step upgraded
answers
step answers again
# The mesh under the units' restrictions. This script is the service "probe", and calls the
# agent's HTTP port as the service "api".
cat >mesh.hcl <<'END'
connect { builtin_proxy = true }
service {
  name = "api"
  port = 8500
  connect { sidecar_service {} }
}
service {
  name = "probe"
  connect {
    unit = "probe.service"
    sidecar_service {}
  }
}
END
connects() {
	for _ in $(seq 300); do
		url=http://$(dig +short @127.0.0.1 -p 8600 api.virtual.consul)/v1/status/leader
		if curl -fsS -m 5 "$url" | grep -q :8300; then return; fi
		sleep 0.2
	done
	return 1
}
systemctl start nftables
systemctl enable --now consul-mesh
systemctl restart consul
connects
# Another unit has no identity: curl sees a closed or reset connection.
systemd-run --quiet --wait --pipe sh -c "curl -sS -m 5 $url; echo exit \$?" | grep -E '^exit (7|52|55|56)$'
systemctl reload nftables # removes all rules
connects
step mesh
# The proxy in its own unit. One connection outlives a restart of the agent and an upgrade of the package.
sed -i 's#builtin_proxy = true#proxy_socket = "/run/consul/proxy.sock"#; s/port = 8500/port = 8080/' mesh.hcl
systemd-run --unit=echo perl -MIO::Socket::INET -e 'my $l = IO::Socket::INET->new(LocalAddr => "127.0.0.1:8080", Listen => 9);
	while ($c = $l->accept) { if (!fork) { print $c $_ while <$c>; exit } }'
systemctl restart consul
systemctl enable --now consul-proxy
grep -q '^CapEff:[[:space:]]*0*$' "/proc/$(pid consul-proxy)/status"
echoes() { echo "$2" >&"$1" && read -r -t 20 line <&"$1" && [ "$line" = "$2" ]; }
for _ in $(seq 300); do
	if api=$(dig +short @127.0.0.1 -p 8600 api.virtual.consul) && (exec 3<>"/dev/tcp/$api/80" && echoes 3 ready); then break; fi
	sleep 0.2
done
exec 3<>"/dev/tcp/$api/80"
echoes 3 first
workers=$(pgrep -P "$(pid consul-proxy)")
systemctl restart consul
echoes 3 restarted
dpkg -i /newer.deb
until journalctl -u consul-proxy | grep -q 'handed over'; do sleep 0.2; done
exec 4<>"/dev/tcp/$api/80"
echoes 3 upgraded
echoes 4 new
exec 3>&-
while [ -e "/proc/$workers" ]; do sleep 0.2; done
echoes 4 alone
consul doctor | tee /dev/stderr | grep -q 'connections to virtual addresses reach the proxy'
step separate proxy
exec 4>&-
show() { systemctl show --property="$2" --value "$1"; }
for unit in consul consul@east consul-proxy consul-mesh; do
	for _ in $(seq 20); do systemctl restart $unit; done
	systemctl is-active $unit
done
answers
step twenty restarts
# Three agents wait for one address: by its number, by a template, and as the only private one.
late=(number template any)
binds=(10.99.0.1 '{{ GetPrivateIP }}' 0.0.0.0)
for i in 0 1 2; do
	install -d -m 0750 -g consul "/etc/consul@${late[i]}.d"
	printf 'bind_addr = "%s"\nports { http = 1950%d, dns = 1960%d, serf_lan = 1930%d }\n' "${binds[i]}" $i $i $i >"/etc/consul@${late[i]}.d/agent.hcl"
	systemctl start --no-block "consul@${late[i]}"
done
sleep 60
ip link add late type veth
ip address add 10.99.0.1/24 dev late
ip link set late up
for i in 0 1 2; do
	unit=consul@${late[i]}
	[ "$(show $unit NRestarts)" -gt 10 ]
	timeout 60 sh -c "until systemctl is-active --quiet $unit; do sleep 0.2; done"
	curl -fsS "http://127.0.0.1:1950$i/v1/agent/members" | grep -F '"10.99.0.1"'
done
step late address
# stops UNIT TEXT: the unit fails at its next start and is not started again, and the journal has the text.
stops() {
	if systemctl restart "$1"; then return 1; fi
	sleep 5
	[ "$(show "$1" ActiveState) $(show "$1" ExecMainStatus) $(show "$1" NRestarts)" = "failed 78 0" ]
	journalctl --no-pager -u "$1" | grep -F -- "$2"
}
printf '\n  log_levle = "info"\n' | tee typo.hcl >/etc/consul@east.d/typo.hcl
stops consul /etc/consul.d/typo.hcl:2:3
stops consul@east /etc/consul@east.d/typo.hcl:2:3
mkdir /run/systemd/system/consul-{proxy,mesh}.service.d
printf '[Service]\nExecStart=\nExecStart=/usr/bin/consul connect sidecars -sokcet=x\n' >/run/systemd/system/consul-proxy.service.d/typo.conf
printf '[Service]\nEnvironment=PORT=99999\n' >/run/systemd/system/consul-mesh.service.d/typo.conf
systemctl daemon-reload
stops consul-proxy -sokcet
stops consul-mesh 'PORT is 1 to 65535'
rm typo.hcl /etc/consul@east.d/typo.hcl /run/systemd/system/consul-*.service.d/typo.conf
systemctl daemon-reload
systemctl start consul consul@east consul-proxy consul-mesh
answers
instance=$(pid consul@east)
step mistakes
dpkg --remove consul
[ "$(systemctl is-active consul)" != active ]
[ ! -e "/proc/$first" ]
[ ! -e "/proc/$instance" ]
[ "$(systemctl is-active consul-proxy)" != active ]
[ -z "$(ls /etc/systemd/system/multi-user.target.wants | grep '^consul')" ]
[ -z "$(nft list tables | grep consul)" ]
step removed
dpkg --purge consul
[ -s /var/lib/consul/node-id ]
[ -s /var/lib/consul/raft/mark ]
ls /var/lib/consul-snapshots/*.snap
step purged
