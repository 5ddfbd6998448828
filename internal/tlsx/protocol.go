package tlsx

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
)

// Settings holds an agent's reloadable TLS state for each protocol.
type Settings struct {
	InternalRPC *Protocol
	HTTPS       *Protocol
	GRPC        *Protocol
}

// New loads and validates the files named in cfg. Errors identify the offending file or setting.
func New(cfg Config) (*Settings, error) {
	s := &Settings{
		InternalRPC: &Protocol{kind: kind{block: "tls.internal_rpc", anyName: true, asks: true}},
		HTTPS:       &Protocol{kind: kind{block: "tls.https"}},
		GRPC:        &Protocol{kind: kind{block: "tls.grpc"}},
	}
	if err := s.Reload(cfg); err != nil {
		return nil, err
	}
	return s, nil
}

// Reload loads cfg and its files and applies them to new handshakes. On error, the previous
// settings stay in effect.
func (s *Settings) Reload(cfg Config) error {
	cfg.Domain = strings.ToLower(strings.Trim(cfg.Domain, "."))
	now := time.Now()
	doors := []*Protocol{s.InternalRPC, s.HTTPS, s.GRPC}
	next := make([]*current, len(doors))
	for i, part := range []Part{cfg.InternalRPC, cfg.HTTPS, cfg.GRPC} {
		l, err := load(doors[i].kind, cfg, part, now)
		if err != nil {
			return err
		}
		if old := doors[i].now.Load(); old != nil && old.expiredAuthority(now) == nil && l.expiredAuthority(now) != nil {
			return doors[i].kind.wrap(l.expiredAuthority(now)) // a wrong file must not replace a working one
		}
		next[i] = &current{cfg: cfg, parsedSettings: l}
	}
	for i, d := range doors {
		d.setFiles(next[i])
	}
	return nil
}

// Warnings lists settings that work, but probably not as intended.
func (s *Settings) Warnings() []string {
	var all []string
	for _, d := range []*Protocol{s.InternalRPC, s.HTTPS, s.GRPC} {
		all = append(all, d.now.Load().warnings...)
	}
	return all
}

// IsCertificateWarning reports whether one of the Warnings says that peers will refuse the certificate in cert_file.
func (s *Settings) IsCertificateWarning(warning string) bool {
	return slices.ContainsFunc([]*Protocol{s.InternalRPC, s.HTTPS, s.GRPC}, func(d *Protocol) bool {
		return slices.Contains(d.now.Load().certWarnings, warning)
	})
}

// Protocol provides the TLS configurations for one protocol. A nil Protocol means TLS is disabled.
type Protocol struct {
	kind kind
	now  atomic.Pointer[current]

	mu       sync.Mutex
	conns    map[*Conn]struct{} // admitted and not closed
	files    *current           // the settings without the identity
	identity *Identity          // nil without identity_dir
}

type current struct {
	cfg Config
	*parsedSettings
}

func (d *Protocol) load() *current {
	if d == nil {
		return &current{parsedSettings: &parsedSettings{}}
	}
	return d.now.Load()
}

// Incoming reports whether this agent can accept TLS.
func (d *Protocol) Incoming() bool { return d.load().own() != nil }

// VerifyIncoming reports whether clients need a certificate.
func (d *Protocol) VerifyIncoming() bool { return d.load().part.VerifyIncoming }

// Outgoing reports whether outgoing connections use TLS.
func (d *Protocol) Outgoing() bool { return d.load().part.VerifyOutgoing }

// Expiry returns the expiry time of the certificate in cert_file, or false if there is none.
func (d *Protocol) Expiry() (time.Time, bool) {
	l := d.load()
	if l.cert == nil {
		return time.Time{}, false
	}
	return l.cert.Leaf.NotAfter, true
}

// ServerName returns the name that a datacenter's server certificates must carry. An empty
// argument means the local datacenter.
func (d *Protocol) ServerName(datacenter string) string {
	l := d.load()
	if datacenter == "" {
		datacenter = l.cfg.Datacenter
	}
	return l.cfg.serverName(datacenter)
}

func (c *Config) serverName(datacenter string) string {
	return "server." + strings.ToLower(datacenter) + "." + c.Domain
}

// Server returns a configuration for incoming connections that picks up every Reload. The given
// protocols are offered through ALPN.
func (d *Protocol) Server(protocols ...string) *tls.Config {
	return &tls.Config{
		// The effective settings come from GetConfigForClient.
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			l := d.load()
			cert := l.own()
			if cert == nil && l.part.UseAutoCert {
				return nil, fault.Newf(fault.Unavailable,
					"no TLS connection is possible until the servers have signed this agent's certificate (auto_encrypt)")
			}
			if cert == nil {
				return nil, fault.Newf(fault.Invalid,
					"no TLS connection is possible until cert_file and key_file are set in %s", d.kind.block)
			}
			c := &tls.Config{
				Certificates:     []tls.Certificate{*cert},
				MinVersion:       l.min,
				CipherSuites:     l.suites,
				CurvePreferences: l.curves,
				ClientCAs:        l.roots,
				NextProtos:       protocols,
				// A resumed session would skip verification against reloaded settings.
				SessionTicketsDisabled: true,
			}
			autoEncrypt := d.kind.anyName && l.cfg.AutoEncrypt.VerifyAgent != nil
			switch {
			case d.kind.anyName && l.cfg.Server && slices.Contains(hello.SupportedProtos, LinkProtocol):
				c.NextProtos, c.ClientAuth, c.ClientCAs = []string{LinkProtocol}, tls.RequestClientCert, nil
			case l.enrolled() && slices.Contains(hello.SupportedProtos, ExchangeProtocol):
				c.NextProtos, c.ClientAuth, c.ClientCAs = []string{ExchangeProtocol}, tls.RequireAnyClientCert, nil
			case autoEncrypt && slices.Contains(hello.SupportedProtos, EnrollProtocol):
				c.NextProtos = []string{EnrollProtocol}
			case l.part.VerifyIncoming && d.kind.anyName:
				l.requireAgent(c, d.kind)
			case l.part.VerifyIncoming:
				c.ClientAuth = tls.RequireAndVerifyClientCert
			case d.kind.asks && l.roots != nil:
				c.ClientAuth = tls.RequestClientCert
			}
			if below, ok := hello.Conn.(*conn); ok {
				below.begin(d, l)
				c.VerifyConnection = func(cs tls.ConnectionState) error { return below.Admit(Peer{TLS: &cs}) }
			}
			return c, nil
		},
	}
}

// Client returns a configuration for an outgoing connection. It verifies serverName, except
// between agents when verify_server_hostname is off. If neither ca_file nor ca_path is set,
// every peer is rejected. The configuration picks up each Reload, except for the minimum version,
// the cipher suites and the key exchange groups.
func (d *Protocol) Client(serverName string) *tls.Config {
	l := d.load()
	return &tls.Config{
		ServerName:       serverName,
		MinVersion:       l.min,
		CipherSuites:     l.suites,
		CurvePreferences: l.curves,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if cert := d.load().own(); cert != nil {
				return cert, nil
			}
			return new(tls.Certificate), nil
		},
		// Verification is done in VerifyConnection instead, so that it uses reloaded CAs and can
		// skip the hostname check.
		InsecureSkipVerify: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			return d.load().verifyDialed(d.kind, cs, serverName, time.Now())
		},
	}
}

// Service returns a configuration for connecting to a service other than an agent. It presents
// this agent's certificate and verifies the service against the protocol's CAs, or the system
// roots if there are none. The configuration does not pick up Reload, so call Service for each
// connection. The caller sets ServerName and may modify the result.
func (d *Protocol) Service() *tls.Config { return d.load().service() }

// ForService is like Protocol.Service but loads the CAs and certificate from the files in part.
func ForService(part Part) (*tls.Config, error) {
	roots, err := authorities(part)
	if err != nil {
		return nil, err
	}
	cert, err := certificate(part)
	return (&current{parsedSettings: &parsedSettings{roots: poolOf(roots), cert: cert}}).service(), err
}

func (cur *current) service() *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: cur.roots}
	if cert := cur.own(); cert != nil {
		// Present the certificate even if the service does not list its CA as acceptable, so that
		// the service makes the decision and reports it.
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }
	}
	return c
}

// RequireServer returns an error unless the peer of an incoming connection is a server in the
// local datacenter: its certificate must be signed by a trusted CA and be valid for
// server.DATACENTER.DOMAIN. The name matters because client agents have certificates from the
// same CA but must not speak raft.
func (d *Protocol) RequireServer(cs tls.ConnectionState) error {
	return d.load().verifyServer(cs, time.Now())
}

func (cur *current) verifyServer(cs tls.ConnectionState, now time.Time) error {
	if cur.isAutoCert(cs) {
		return cur.errAutoServer()
	}
	return cur.verify(raw(cs), cur.cfg.serverName(cur.cfg.Datacenter), x509.ExtKeyUsageClientAuth, now)
}

// verifyDialed checks the peer of an outgoing connection.
func (cur *current) verifyDialed(k kind, cs tls.ConnectionState, name string, now time.Time) error {
	if k.anyName && cur.isAutoCert(cs) {
		return cur.errAutoServer()
	}
	if k.anyName && !cur.part.VerifyServerHostname {
		name = ""
	}
	return cur.verify(raw(cs), name, x509.ExtKeyUsageServerAuth, now)
}

func raw(cs tls.ConnectionState) [][]byte {
	out := make([][]byte, len(cs.PeerCertificates))
	for i, c := range cs.PeerCertificates {
		out[i] = c.Raw
	}
	return out
}
