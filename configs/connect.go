package configs

import (
	"maps"
	"net"
	"slices"
	"strings"

	"consul.internal/mesh/authority"
	"consul.internal/mesh/proxy"
	"consul.internal/model/ca"
)

type connectFile struct {
	Enabled               *bool          `hcl:"enabled" doc:"enable service certificates and intentions"`
	BuiltinProxy          *bool          `hcl:"builtin_proxy" doc:"run the sidecar proxies for local services inside the agent"`
	NomadSidecars         *bool          `hcl:"nomad_sidecars" doc:"let Nomad run the sidecars of its jobs with consul connect proxy; see docs/guides/nomad.md"`
	ProxySocket           *string        `hcl:"proxy_socket" doc:"Unix socket at which the unit consul-proxy gets the sidecars, to run them outside the agent; the unit expects /run/consul/proxy.sock"`
	RedirectPort          *int           `hcl:"redirect_port" doc:"port on 127.0.0.1 where the built-in proxy accepts connections to virtual addresses; -1 disables it"`
	PostQuantum           *bool          `hcl:"post_quantum" doc:"make the built-in proxy offer the key exchange X25519MLKEM768 to its peers, which slows new connections"`
	CAProvider            *string        `hcl:"ca_provider" doc:"provider that holds the CA's keys: consul or vault; read only when the CA is first created"`
	CAConfig              map[string]any `hcl:"ca_config" doc:"CA settings (see docs/reference/mesh.md); read only when the CA is first created"`
	MeshGatewayFederation *bool          `hcl:"enable_mesh_gateway_wan_federation" later:"mesh" doc:"reach other datacenters through mesh gateways"`
	ServerlessPlugin      *bool          `hcl:"enable_serverless_plugin" later:"never" doc:"serverless functions in the mesh"`
	Proxy                 map[string]any `hcl:"proxy" later:"never" doc:"legacy managed proxies"`
	ProxyDefaults         map[string]any `hcl:"proxy_defaults" later:"never" doc:"defaults for legacy managed proxies"`
}

type autoEncryptFile struct {
	TLS      *bool    `hcl:"tls" doc:"client agents only: obtain a certificate from the servers and keep it renewed; requires ca_file, implies verify_server_hostname"`
	DNSSAN   []string `hcl:"dns_san" doc:"DNS names for the agent's certificate, in addition to localhost"`
	IPSAN    []string `hcl:"ip_san" doc:"IP addresses for the agent's certificate, in addition to 127.0.0.1 and ::1"`
	AllowTLS *bool    `hcl:"allow_tls" doc:"servers only: issue certificates to client agents and accept them; requires cert_file, implies verify_server_hostname"`
}

// Connect configures the service mesh.
type Connect struct {
	Enabled bool
	Proxy   *proxy.Config // nil unless the built-in proxy is on
	// ProxySocket is the Unix socket to which an out-of-process proxy connects. It is "" if the proxy runs inside the agent.
	ProxySocket string
}

// AutoEncrypt configures the TLS certificates that servers issue to client agents.
type AutoEncrypt struct {
	TLS, AllowTLS bool
	DNSSAN        []string
	IPSAN         []net.IP
}

// hostNames returns the names in the agent's certificate, which the HTTP API accepts as host names.
func (a *AutoEncrypt) hostNames() (names []string) {
	for _, name := range a.DNSSAN {
		if a.TLS {
			names = append(names, strings.ToLower(strings.TrimSuffix(name, ".")))
		}
	}
	return names
}

// mesh resolves the connect and auto_encrypt blocks. s.TLS must already be resolved.
func (r *resolver) mesh(s *Settings) {
	s.AutoEncrypt = r.autoEncrypt(s)
	s.Connect.Enabled = or(r.f.Connect.Enabled, true)
	if !s.Connect.Enabled && s.AutoEncrypt.AllowTLS {
		r.warnf("connect.enabled", "connect.enabled = false has no effect: auto_encrypt.allow_tls needs the mesh's certificate authority")
		s.Connect.Enabled = true
	}
	t, f := &s.TLS, &r.f.TLS
	if s.AutoEncrypt.TLS || (s.AutoEncrypt.AllowTLS && t.InternalRPC.hasAuthorities()) {
		t.InternalRPC.VerifyServerHostname, t.InternalRPC.VerifyOutgoing = true, true
	}
	for part, own := range map[*TLSPart]*bool{&t.InternalRPC: f.InternalRPC.UseAutoCert, &t.HTTPS: f.HTTPS.UseAutoCert} {
		part.UseAutoCert = s.AutoEncrypt.TLS && or(own, or(f.Defaults.UseAutoCert, part.CertFile == ""))
	}
	if !value(r.f.AutoEncrypt.TLS) && (value(f.Defaults.UseAutoCert) || value(f.InternalRPC.UseAutoCert) || value(f.HTTPS.UseAutoCert)) {
		key := r.first("tls.defaults.use_auto_cert", "tls.internal_rpc.use_auto_cert", "tls.https.use_auto_cert")
		r.warnf(key, "%s has no effect without auto_encrypt.tls", key)
	}
}

func (p *TLSPart) hasAuthorities() bool { return p.CAFile+p.CAPath != "" }

func (r *resolver) autoEncrypt(s *Settings) AutoEncrypt {
	f := &r.f.AutoEncrypt
	a := AutoEncrypt{TLS: value(f.TLS), AllowTLS: value(f.AllowTLS), DNSSAN: f.DNSSAN}
	switch {
	case a.AllowTLS && !s.Server.Enabled:
		r.errorf("auto_encrypt.allow_tls", "auto_encrypt.allow_tls can only be used on a server.")
	case a.TLS && s.Server.Enabled:
		r.errorf("auto_encrypt.tls", "auto_encrypt.tls can only be used on a client.")
	case a.TLS && !s.TLS.InternalRPC.hasAuthorities():
		r.warnf("auto_encrypt.tls",
			"auto_encrypt.tls has no effect: the servers cannot be verified; set ca_file in tls.internal_rpc or tls.defaults")
		a.TLS = false
	case a.AllowTLS && s.TLS.InternalRPC.CertFile == "":
		r.warnf("auto_encrypt.allow_tls",
			"auto_encrypt.allow_tls has no effect: this server has no certificate; "+
				"set cert_file and key_file in tls.internal_rpc or tls.defaults")
		a.AllowTLS = false
	}
	for _, name := range f.DNSSAN {
		if err := ca.CheckDNSName(name, s.DNS.Domain); err != nil {
			r.errorf("auto_encrypt.dns_san", "auto_encrypt.dns_san: %v", err)
		}
	}
	for _, text := range f.IPSAN {
		if ip := net.ParseIP(text); ip != nil {
			a.IPSAN = append(a.IPSAN, ip)
		} else {
			r.warnf("auto_encrypt.ip_san", "auto_encrypt.ip_san: %q is not an IP address and is ignored", text)
		}
	}
	return a
}

// authority returns the configured settings of a server's certificate authority.
func (r *resolver) authority(s *Settings) authority.Config {
	f := &r.f.Connect
	c := authority.Config{Domain: s.DNS.Domain, AutoEncrypt: s.AutoEncrypt.AllowTLS}
	if !s.Connect.Enabled || (value(f.CAProvider) == "" && len(f.CAConfig) == 0) {
		return c
	}
	c.File = new(ca.FromFile(value(f.CAProvider), f.CAConfig))
	key := r.first("connect.ca_config", "connect.ca_provider")
	_, err := c.File.Settings()
	switch {
	case err == nil:
	case c.File.Provider == "aws-pca", c.File.Provider == ca.Vault: // only warn: Consul may accept these settings, and DNS must still start
		r.warnf(key, "connect: no certificate authority can be created from this configuration: %v", err)
		return c
	default:
		r.errorf(key, "connect: %v", err)
	}
	for _, name := range slices.Sorted(maps.Keys(f.CAConfig)) {
		if ca.SettingName(name) == "" {
			r.warnf(key, "connect.ca_config.%s has no effect: see docs/reference/mesh.md for the supported settings", name)
		}
	}
	return c
}
