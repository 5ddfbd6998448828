first server-1 10.0.0.1
machine old 10.0.0.9
machine web-1 10.0.0.20
cat >"$W/old.hcl" <<HCL
client_addr = "10.0.0.9 127.0.0.1"
HCL
put old "$W/old.hcl" /etc/consul.d/old.hcl
echo "encrypt = \"$GOSSIP_KEY\"" >/etc/consul.d/gossip.hcl
server 1 server-1
sed -i '/retry_join/d' /etc/consul.d/agent.hcl "$W/agent.hcl"
start old
cat >"$W/agent.hcl" <<HCL
data_dir   = "/var/lib/consul"
bind_addr  = "{{ GetPrivateIP }}"
retry_join = ["10.0.0.9"]
service { name = "web", port = 8080, check { tcp = "10.0.0.9:8500", interval = "1s" } }
HCL
start web-1
cat >"$W/fill.sh" <<'SH'
until consul kv put app/color green; do sleep 0.1; done
echo 'Kind = "service-resolver" Name = "www" Redirect { Service = "web" }' | consul config write -
echo '{"Name": "nearest", "Service": {"Service": "web"}}' | consul query create -
for i in $(seq 9); do
	curl -X PUT -d '{"Name": "app-'$i'", "Check": {"TTL": "1h"}}' http://127.0.0.1:8500/v1/agent/service/register
	curl -X PUT http://127.0.0.1:8500/v1/agent/check/pass/service:app-$i
done
SH
on web-1 "$W/fill.sh"
ready
echo 5f0c1d52-7a0b-4d1c-9c33-0d7e2b8a5f10 >"$HOME/old.token"
