package tlsx

import (
	"crypto/tls"
	"slices"
	"strings"

	"consul.internal/internal/fault"
)

// Config has the TLS configuration of all protocols.
type Config struct {
	// Datacenter and Domain make the name in the certificates of servers:
	// server.DATACENTER.DOMAIN.
	Datacenter string
	Domain     string
	// Server is true on servers, whose own certificate needs that name for raft.
	Server bool

	InternalRPC Part
	HTTPS       Part
	GRPC        Part

	Mesh Mesh
}

// Part is one protocol's block of tls, merged with the defaults block.
type Part struct {
	CAFile   string // file with authorities
	CAPath   string // directory with more authorities
	CertFile string // certificate and its intermediate ones
	KeyFile  string // key of the certificate
	// UseAutoCert prefers the certificate of Mesh to CertFile.
	UseAutoCert bool

	MinVersion   string // TLSv1_0 to TLSv1_3; "" = TLSv1_2
	CipherSuites string // names separated by commas; "" = the safe ones

	VerifyIncoming bool // require a client certificate
	VerifyOutgoing bool // use TLS for outgoing connections and verify the peer
	// VerifyServerHostname requires the name server.DATACENTER.DOMAIN of servers. It
	// implies VerifyOutgoing, without which no name is verified. For InternalRPC only.
	VerifyServerHostname bool
}

// version returns the TLS version of a name; short forms are the older ones.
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
	return 0, fault.Newf(fault.Invalid, "tls_min_version %q is unknown; use TLSv1_0, TLSv1_1, TLSv1_2 or TLSv1_3", name)
}

// suites returns the cipher suites of a list; weak are the unsafe ones among them.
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
				return nil, nil, fault.Newf(fault.Invalid, "tls_cipher_suites: %s is a suite of TLS 1.3, where suites cannot be selected; remove it", name)
			}
			ids = append(ids, good[i].ID)
		} else if i := slices.IndexFunc(bad, named); i >= 0 {
			ids = append(ids, bad[i].ID)
			weak = append(weak, name)
		} else {
			return nil, nil, fault.Newf(fault.Invalid, "tls_cipher_suites: %q is unknown; names look like TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", name)
		}
	}
	return ids, weak, nil
}
