# deny NAMES: access control for agents that start later, and a management token for the reader.
deny() {
	export CONSUL_HTTP_TOKEN=6f1c1f0e-5a53-4f0b-9c56-0d1f4f3a7b21
	cat >"$W/deny.hcl" <<-HCL
		acl {
		  enabled        = true
		  default_policy = "deny"
		  tokens { initial_management = "$CONSUL_HTTP_TOKEN" }
		}
	HCL
	put "$1" "$W/deny.hcl" /etc/consul.d/acl.hcl
}
