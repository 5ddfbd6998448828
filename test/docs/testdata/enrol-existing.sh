. "$TOP/test/docs/testdata/enrolled.sh"
first fra-1 10.0.0.1
machine old-1 10.2.0.1
machine old-2 10.2.0.2
machine old-client 10.2.0.11
package fra-1,old-1,old-2,old-client

# The cluster that was set up by hand.
echo 0b8f5d1e-6c1a-4f0e-9a55-3d2b7c9e4a10 >management.token
consul tls ca create
consul tls cert create -server
consul tls cert create -client
at old-2,old-1,old-client <<'END'
case $(hostname) in
old-2) role=server keys='server = true bootstrap_expect = 1' ;;
old-1) role=server keys='server = true' ;;
*) role=client keys= ;;
esac
install -D -m 0644 -t /etc/consul.d/tls consul-agent-ca.pem dc1-$role-consul-0*.pem
cat >/etc/consul.d/agent.hcl <<HCL
$keys
bind_addr  = "{{ GetPrivateIP }}"
retry_join = ["10.2.0.1", "10.2.0.2"]
encrypt    = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
acl { enabled = true tokens { initial_management = "$(<management.token)" agent = "$(<management.token)" } }
tls {
  internal_rpc {
    ca_file   = "/etc/consul.d/tls/consul-agent-ca.pem"
    cert_file = "/etc/consul.d/tls/dc1-$role-consul-0.pem"
    key_file  = "/etc/consul.d/tls/dc1-$role-consul-0-key.pem"
    verify_incoming = true verify_outgoing = true verify_server_hostname = true
  }
}
HCL
systemctl start consul
END
