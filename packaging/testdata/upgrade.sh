#!/bin/bash
# Runs as a service of a booted root, like probe.sh. It upgrades a running server from the former release's own package.
exec >/probe.log 2>&1 </dev/null
trap 'journalctl --no-pager -u consul | tail -n 30; systemctl poweroff --no-block' EXIT
set -ex
export DEBIAN_FRONTEND=noninteractive
step() { echo "$*" >>/probe-steps; }
ask() { dig +short @127.0.0.1 -p 8600 "$1"; }
running() { curl -fsS http://127.0.0.1:8500/v1/agent/version; }
has_data() {
	consul operator wait-healthy
	[ "$(consul kv get app/color) $(ask web.service.consul) $(ask printer.corp.example)" = "green 10.0.0.7 10.0.0.40" ]
}
echo "127.0.0.1 localhost" >/etc/hosts # debootstrap writes none
step booted
dpkg -i /older.deb
echo '# the operator was here' >>/etc/consul.d/agent.hcl
systemctl enable --now consul
consul operator wait-healthy
consul kv put app/color green
consul services register -name=web -address=10.0.0.7
consul dns zone create corp.example
consul dns record set printer.corp.example A 10.0.0.40
has_data
former=$(running)
step filled
apt-get install -y -o Dpkg::Options::=--force-confold /newer.deb
[ "$(running)" != "$former" ]
grep -q 'the operator was here' /etc/consul.d/agent.hcl
has_data
curl -fsSL http://127.0.0.1:8500/ui/ | grep -F '<title>'
step upgraded
consul init -bind=127.0.0.1
has_data
step enrolled
