package configs

import (
	"slices"
	"strings"

	"consul.internal/internal/hclconf"
	"consul.internal/internal/tlsx"
)

func (r *resolver) tls() TLS {
	f := &r.f.TLS
	t := TLS{
		InternalRPC: r.tlsPart("tls.internal_rpc", &f.Defaults, &f.InternalRPC),
		HTTPS:       r.tlsPart("tls.https", &f.Defaults, &f.HTTPS),
		ServerName:  or(f.ServerName, value(r.f.ServerName)),
		Checks:      value(f.EnableAgentTLSForChecks) || value(r.f.EnableAgentTLSForChecks),
	}
	t.InternalRPC.VerifyServerHostname = or(f.InternalRPC.VerifyServerHostname, value(f.Defaults.VerifyServerHostname))
	if t.InternalRPC.VerifyServerHostname {
		t.InternalRPC.VerifyOutgoing = true // host name verification requires outgoing TLS
	}
	if p := t.InternalRPC; t.Checks && p.CertFile+p.CAFile+p.CAPath == "" {
		r.warnf("", "enable_agent_tls_for_checks has no effect: this agent has neither a certificate nor a CA; "+
			"set cert_file, key_file and ca_file in tls.defaults or tls.internal_rpc")
	}
	return t
}

// tlsVersions returns the valid values of tls_min_version.
func tlsVersions() []string { return []string{"TLSv1_0", "TLSv1_1", "TLSv1_2", "TLSv1_3"} }

func (r *resolver) tlsPart(key string, defaults, own *tlsPartFile) TLSPart {
	text := func(get func(*tlsPartFile) *string) string {
		return or(get(own), value(get(defaults)))
	}
	flag := func(get func(*tlsPartFile) *bool) bool {
		return or(get(own), value(get(defaults)))
	}
	p := TLSPart{
		CAFile:         text(func(f *tlsPartFile) *string { return f.CAFile }),
		CAPath:         text(func(f *tlsPartFile) *string { return f.CAPath }),
		CertFile:       text(func(f *tlsPartFile) *string { return f.CertFile }),
		KeyFile:        text(func(f *tlsPartFile) *string { return f.KeyFile }),
		MinVersion:     text(func(f *tlsPartFile) *string { return f.TLSMinVersion }),
		VerifyIncoming: flag(func(f *tlsPartFile) *bool { return f.VerifyIncoming }),
		VerifyOutgoing: flag(func(f *tlsPartFile) *bool { return f.VerifyOutgoing }),

		VerifyServerHostname: value(own.VerifyServerHostname),
	}
	if old, ok := strings.CutPrefix(p.MinVersion, "tls1"); ok && len(old) == 1 && old >= "0" && old <= "3" {
		r.warnf(r.first(key+".tls_min_version", "tls.defaults.tls_min_version"),
			"tls_min_version: %q is a deprecated name for TLSv1_%s; use the new name", p.MinVersion, old)
		p.MinVersion = "TLSv1_" + old
	}
	if p.MinVersion != "" && !slices.Contains(tlsVersions(), p.MinVersion) {
		r.errorf(r.first(key+".tls_min_version", "tls.defaults.tls_min_version"),
			"%s.tls_min_version cannot be %q: use %s", key, p.MinVersion, strings.Join(tlsVersions(), ", "))
	}
	for suite := range strings.SplitSeq(text(func(f *tlsPartFile) *string { return f.TLSCipherSuites }), ",") {
		if suite = strings.TrimSpace(suite); suite != "" {
			p.CipherSuites = append(p.CipherSuites, suite)
		}
	}
	p.Curves = r.curves(key, defaults, own)
	return p
}

// curves returns the key exchange groups of one protocol, separated by commas. An empty list inherits tls.defaults.
func (r *resolver) curves(key string, defaults, own *tlsPartFile) string {
	list := strings.Join(own.TLSECDHCurves, ",")
	if strings.Trim(list, ", ") == "" {
		key, list = "tls.defaults", strings.Join(defaults.TLSECDHCurves, ",")
	}
	if _, err := tlsx.ParseCurves(list); err != nil {
		r.errorf(key+".tls_ecdh_curves", "%s.%v", key, err)
	}
	return list
}

type tlsFile struct {
	Defaults    tlsPartFile `hcl:"defaults" reload:"yes" doc:"defaults for tls.https and tls.internal_rpc"`
	InternalRPC tlsPartFile `hcl:"internal_rpc" reload:"yes" doc:"server RPC and raft"`
	HTTPS       tlsPartFile `hcl:"https" reload:"yes" doc:"HTTPS"`
	GRPC        tlsPartFile `hcl:"grpc" later:"mesh" reload:"yes" doc:"gRPC"`

	EnableAgentTLSForChecks *bool   `hcl:"enable_agent_tls_for_checks" doc:"same as the top-level key of this name"`
	ServerName              *string `hcl:"server_name" doc:"same as the top-level key of this name"`
}

type tlsPartFile struct {
	CAFile               *string         `hcl:"ca_file" doc:"PEM file of trusted CA certificates"`
	CAPath               *string         `hcl:"ca_path" doc:"directory of trusted CA certificates"`
	CertFile             *string         `hcl:"cert_file" doc:"PEM file containing the agent's certificate"`
	KeyFile              *string         `hcl:"key_file" doc:"PEM file containing the certificate's private key"`
	TLSMinVersion        *string         `hcl:"tls_min_version" doc:"minimum TLS version, from TLSv1_0 to TLSv1_3"`
	TLSCipherSuites      *string         `hcl:"tls_cipher_suites" doc:"comma-separated list of cipher suites"`
	TLSECDHCurves        hclconf.Strings `hcl:"tls_ecdh_curves" merge:"replace" doc:"permitted key exchange groups, such as X25519MLKEM768, X25519 or P-256; a list, or one string with commas"`
	VerifyIncoming       *bool           `hcl:"verify_incoming" doc:"require a client certificate signed by a trusted CA"`
	VerifyOutgoing       *bool           `hcl:"verify_outgoing" doc:"use TLS for outgoing connections and verify the server's certificate"`
	VerifyServerHostname *bool           `hcl:"verify_server_hostname" doc:"require server certificates to be valid for server.DATACENTER.DOMAIN"`
	UseAutoCert          *bool           `hcl:"use_auto_cert" doc:"use the auto_encrypt certificate; default is true unless cert_file is set"`
}

// TLS configures TLS for internal RPC, HTTPS and health checks.
type TLS struct {
	InternalRPC TLSPart
	HTTPS       TLSPart
	ServerName  string // default server name for checks if Checks is set; "" means the check's host
	Checks      bool   // health checks use InternalRPC's certificate and CAs
}

// TLSPart configures TLS for one protocol.
type TLSPart struct {
	CAFile               string
	CAPath               string
	CertFile             string
	KeyFile              string
	MinVersion           string   // such as TLSv1_2
	CipherSuites         []string // empty selects Go's defaults
	Curves               string   // comma-separated key exchange groups; empty selects Go's defaults
	VerifyIncoming       bool
	VerifyOutgoing       bool
	VerifyServerHostname bool
	UseAutoCert          bool
}
