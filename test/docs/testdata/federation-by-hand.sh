first server-1 10.0.0.1
machine other 10.1.0.1
export CONSUL_HTTP_TOKEN=0b8f5d1e-6c1a-4f0e-9a55-3d2b7c9e4a10
cd "$W/work"
consul tls ca create
consul tls cert create -server
# secured DC: what tls.md and acl.md have done for a server.
secured() {
	cat <<-HCL
		datacenter = "$1"
		node_name  = "server-1"
		encrypt    = "$GOSSIP_KEY"
		acl { tokens { agent = "$CONSUL_HTTP_TOKEN" dns = "$CONSUL_HTTP_TOKEN" config_file_service_registration = "$CONSUL_HTTP_TOKEN" } }
		tls {
		  defaults {
		    ca_file         = "/etc/consul.d/tls/consul-agent-ca.pem"
		    cert_file       = "/etc/consul.d/tls/$1-server-consul-0.pem"
		    key_file        = "/etc/consul.d/tls/$1-server-consul-0-key.pem"
		    verify_incoming = true
		  }
		  internal_rpc { verify_server_hostname = true }
		}
	HCL
}
put server-1,other consul-agent-ca.pem /etc/consul.d/tls/consul-agent-ca.pem
cp dc1-server-consul-0*.pem /etc/consul.d/tls/
secured dc1 >/etc/consul.d/dc1.hcl
echo "acl { enabled = true default_policy = \"deny\" tokens { initial_management = \"$CONSUL_HTTP_TOKEN\" } }" >/etc/consul.d/acl.hcl
server 1 server-1
secured dc2 | grep -v '^acl\|^datacenter' >"$W/other.hcl"
echo 'service { name = "web" port = 8080 }' >>"$W/other.hcl"
put other "$W/other.hcl" /etc/consul.d/dc2.hcl
until consul acl token read -self >/dev/null 2>&1; do sleep 0.05; done
