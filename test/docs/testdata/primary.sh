first server-1 10.0.0.1
machine other 10.1.0.1
machine new 10.1.0.2
export CONSUL_HTTP_TOKEN=0b8f5d1e-6c1a-4f0e-9a55-3d2b7c9e4a10
# files MACHINE DC HCL: the configuration of an agent.
files() {
	cat >"$W/$1.hcl" <<-HCL
		datacenter         = "$2"
		primary_datacenter = "dc1"
		data_dir           = "/var/lib/consul"
		bind_addr          = "{{ GetPrivateIP }}"
		$3
	HCL
	put "$1" "$W/$1.hcl" /etc/consul.d/agent.hcl
}
acl='enabled = true default_policy = "deny" enable_token_persistence = true'
files server-1 dc1 "server = true bootstrap_expect = 1 acl { $acl tokens { initial_management = \"$CONSUL_HTTP_TOKEN\" } }"
files other dc2 "server = true bootstrap_expect = 1 retry_join_wan = [\"10.0.0.1\"]
	acl { $acl enable_token_replication = true tokens { replication = \"$CONSUL_HTTP_TOKEN\" } }"
files new dc2 "node_name = \"web-1\" retry_join = [\"10.1.0.1\"] acl { $acl }"
echo "systemctl start consul" >"$W/start.sh"
on server-1 "$W/start.sh"
until consul acl token read -self >/dev/null 2>&1; do sleep 0.05; done
on other,new "$W/start.sh"
until curl -s 'localhost:8500/v1/acl/replication?dc=dc2' 2>/dev/null | grep -q '"ReplicatedTokenIndex": *[1-9]'; do sleep 0.1; done
# Each kind retries by itself after the join. A dry run succeeds only when all of them were copied.
echo "until consul federation promote -dry-run >/dev/null 2>&1; do sleep 0.1; done" >"$W/copied.sh"
on other "$W/copied.sh"
# The primary takes one write while it is cut off, and is then lost.
ip route add blackhole 10.1.0.0/16
echo 'Kind = "service-defaults" Name = "late"' | consul config write -
kill -KILL "$(</run/consul.pid)"
sleep 1
ss -K dst 10.1.0.1 >/dev/null 2>&1 || true
ip route del blackhole 10.1.0.0/16
