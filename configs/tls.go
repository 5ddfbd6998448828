package configs

import (
	"slices"
	"strings"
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
		r.warnf("", "enable_agent_tls_for_checks changes nothing: this agent has no certificate and no authorities; set cert_file, key_file and ca_file in tls.defaults or tls.internal_rpc")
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
		r.warnf(r.first(key+".tls_min_version", "tls.defaults.tls_min_version"), "tls_min_version: %q is the older name of TLSv1_%s; please use that", p.MinVersion, old)
		p.MinVersion = "TLSv1_" + old
	}
	if p.MinVersion != "" && !slices.Contains(tlsVersions(), p.MinVersion) {
		r.errorf(r.first(key+".tls_min_version", "tls.defaults.tls_min_version"), "%s.tls_min_version cannot be %q: use %s", key, p.MinVersion, strings.Join(tlsVersions(), ", "))
	}
	for suite := range strings.SplitSeq(text(func(f *tlsPartFile) *string { return f.TLSCipherSuites }), ",") {
		if suite = strings.TrimSpace(suite); suite != "" {
			p.CipherSuites = append(p.CipherSuites, suite)
		}
	}
	return p
}

type tlsFile struct {
	Defaults    tlsPartFile `hcl:"defaults" reload:"yes" doc:"for all of the following"`
	InternalRPC tlsPartFile `hcl:"internal_rpc" reload:"yes" doc:"calls between agents"`
	HTTPS       tlsPartFile `hcl:"https" reload:"yes" doc:"HTTPS"`
	GRPC        tlsPartFile `hcl:"grpc" later:"mesh" reload:"yes" doc:"gRPC"`

	EnableAgentTLSForChecks *bool   `hcl:"enable_agent_tls_for_checks" doc:"as the key of the same name outside of tls"`
	ServerName              *string `hcl:"server_name" doc:"as the key of the same name outside of tls"`
}

type tlsPartFile struct {
	CAFile               *string `hcl:"ca_file" doc:"file with authorities"`
	CAPath               *string `hcl:"ca_path" doc:"directory with authorities"`
	CertFile             *string `hcl:"cert_file" doc:"certificate"`
	KeyFile              *string `hcl:"key_file" doc:"key of the certificate"`
	TLSMinVersion        *string `hcl:"tls_min_version" doc:"TLSv1_0 to TLSv1_3"`
	TLSCipherSuites      *string `hcl:"tls_cipher_suites" doc:"cipher suites, separated by commas"`
	VerifyIncoming       *bool   `hcl:"verify_incoming" doc:"ask clients for a certificate"`
	VerifyOutgoing       *bool   `hcl:"verify_outgoing" doc:"use and verify TLS towards others"`
	VerifyServerHostname *bool   `hcl:"verify_server_hostname" doc:"servers must be named server.DATACENTER.DOMAIN"`
	UseAutoCert          *bool   `hcl:"use_auto_cert" doc:"use the certificate of auto_encrypt; by default it is used if there is no cert_file"`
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
	VerifyIncoming       bool
	VerifyOutgoing       bool
	VerifyServerHostname bool
	UseAutoCert          bool
}
