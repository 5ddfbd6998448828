package tlsx

import (
	"crypto/tls"
	"slices"
	"strings"

	"consul.internal/internal/fault"
)

// Config is an agent's TLS configuration for all protocols.
type Config struct {
	// Datacenter and Domain form the name in server certificates: server.DATACENTER.DOMAIN.
	Datacenter string
	Domain     string
	// Server is true if this agent is a server, whose certificate needs the server name for raft.
	Server bool

	InternalRPC Part
	HTTPS       Part
	GRPC        Part

	AutoEncrypt AutoEncrypt
}

// Part is one protocol's section of the tls block, merged with tls.defaults.
type Part struct {
	CAFile   string // PEM file of CA certificates
	CAPath   string // directory of additional CA certificates
	CertFile string // certificate, followed by any intermediates
	KeyFile  string // private key for CertFile
	// UseAutoCert prefers AutoEncrypt.Certificate over CertFile.
	UseAutoCert bool

	MinVersion   string // TLSv1_0 to TLSv1_3; defaults to TLSv1_2
	CipherSuites string // comma-separated names; defaults to Go's secure suites
	Curves       string // comma-separated key exchange groups; defaults to Go's groups

	VerifyIncoming bool // require a client certificate
	VerifyOutgoing bool // use TLS for outgoing connections and verify the peer
	// VerifyServerHostname requires server certificates to be valid for server.DATACENTER.DOMAIN.
	// It implies VerifyOutgoing, without which no name is verified. For InternalRPC only.
	VerifyServerHostname bool
}

// version parses a TLS version name. Short forms such as "tls12" are legacy spellings.
func version(name string) (uint16, error) {
	switch name {
	case "TLSv1_0", "tls10":
		return tls.VersionTLS10, nil
	case "TLSv1_1", "tls11":
		return tls.VersionTLS11, nil
	case "", "TLSv1_2", "tls12":
		return tls.VersionTLS12, nil
	case "TLSv1_3", "tls13":
		return tls.VersionTLS13, nil
	}
	return 0, fault.InKey("tls_min_version", "tls_min_version %q is unknown; use TLSv1_0, TLSv1_1, TLSv1_2 or TLSv1_3", name)
}

// suites parses a comma-separated list of cipher suites. It also returns the names of those that
// are insecure.
func suites(list string) (ids []uint16, weak []string, err error) {
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		if name == "" {
			continue
		}
		named := func(s *tls.CipherSuite) bool { return s.Name == name }
		good, bad := tls.CipherSuites(), tls.InsecureCipherSuites()
		if i := slices.IndexFunc(good, named); i >= 0 {
			if slices.Equal(good[i].SupportedVersions, []uint16{tls.VersionTLS13}) {
				return nil, nil, fault.InKey("tls_cipher_suites",
					"tls_cipher_suites: %s is a suite of TLS 1.3, where suites cannot be selected; remove it", name)
			}
			ids = append(ids, good[i].ID)
		} else if i := slices.IndexFunc(bad, named); i >= 0 {
			ids = append(ids, bad[i].ID)
			weak = append(weak, name)
		} else {
			return nil, nil, fault.InKey("tls_cipher_suites",
				"tls_cipher_suites: %q is unknown; names look like TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", name)
		}
	}
	return ids, weak, nil
}
