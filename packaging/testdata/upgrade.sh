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
is_the_server() {
	[ "$(cat /var/lib/consul/node-id)" = "$id" ]
	consul operator raft list-peers | grep -E "$id +127.0.0.1:8300 +leader"
	[ -z "$(find /var/lib/consul -name 'former-*')" ]
}
restarts() { journalctl --sync && journalctl -u consul | grep -c 'Stopping for a restart'; }
echo "127.0.0.1 localhost" >/etc/hosts # debootstrap writes none
step booted
dpkg -i /older.deb
systemctl enable --now consul
consul operator wait-healthy
consul kv put app/color green
consul services register -name=web -address=10.0.0.7
consul dns zone create corp.example
consul dns record set printer.corp.example A 10.0.0.40
has_data
former=$(running)
id=$(cat /var/lib/consul/node-id)
step filled
# The file is unedited, so the package may replace it.
apt-get install -y /newer.deb
[ "$(running)" != "$former" ]
has_data
is_the_server
[ "$(systemctl show --property=OOMPolicy --value consul)" = continue ]
# These files would refuse a new machine, or set its data aside.
for text in 'retry_join = ["127.0.0.1"]' 'bootstrap_expect = 3'; do
	install -m 0644 /dev/stdin /etc/consul.d/local.hcl <<<"$text"
	systemctl restart consul
	timeout 60 sh -c 'until consul kv get app/color | grep -x green; do sleep 0.2; done' # one of three servers is not healthy
	is_the_server
done
rm /etc/consul.d/local.hcl
step unedited
# The second upgrade has an edited file, and a systemd that behaves as before version 244.
dpkg -i /older.deb
[ "$(running)" = "$former" ]
echo '# the operator was here' >>/etc/consul.d/agent.hcl
install -D -m 0644 /dev/stdin /run/systemd/system/consul.service.d/old.conf <<<$'[Service]\nRestartKillSignal=SIGTERM'
install /dev/stdin /usr/local/bin/systemctl <<'END'
#!/bin/sh
case "$*" in *RestartKillSignal*) ;; *) exec /bin/systemctl "$@" ;; esac
END
before=$(restarts)
dpkg -i --force-confold /newer.deb
[ "$(restarts)" = $((before + 1)) ]
rm -r /usr/local/bin/systemctl /run/systemd/system/consul.service.d
systemctl daemon-reload
[ "$(running)" != "$former" ]
grep -q 'the operator was here' /etc/consul.d/agent.hcl
has_data
curl -fsSL http://127.0.0.1:8500/ui/ | grep -F '<title>'
step upgraded
consul init -bind=127.0.0.1
has_data
step enrolled
