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

// Settings has the TLS settings of all protocols of one agent.
type Settings struct {
	InternalRPC *Protocol
	HTTPS       *Protocol
	GRPC        *Protocol
}

// New loads and checks the files of cfg. Errors name the wrong file or key.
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

// Reload loads cfg and its files for new handshakes. After an error nothing has
// changed.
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
		next[i] = &current{cfg: cfg, loaded: l}
	}
	for i, d := range doors {
		d.now.Store(next[i])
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

// Protocol has the TLS settings of one protocol. A nil Protocol has no TLS.
type Protocol struct {
	kind kind
	now  atomic.Pointer[current]

	mu    sync.Mutex
	conns map[*Conn]struct{} // admitted and not closed
}

type current struct {
	cfg Config
	*loaded
}

func (d *Protocol) load() *current {
	if d == nil {
		return &current{loaded: &loaded{}}
	}
	return d.now.Load()
}

// Incoming reports whether this agent can accept TLS.
func (d *Protocol) Incoming() bool { return d.load().own() != nil }

// VerifyIncoming reports whether clients need a certificate.
func (d *Protocol) VerifyIncoming() bool { return d.load().part.VerifyIncoming }

// Outgoing reports whether outgoing connections use TLS.
func (d *Protocol) Outgoing() bool { return d.load().part.VerifyOutgoing }

// Expiry returns when the certificate in cert_file ends; false without one.
func (d *Protocol) Expiry() (time.Time, bool) {
	l := d.load()
	if l.cert == nil {
		return time.Time{}, false
	}
	return l.cert.Leaf.NotAfter, true
}

// ServerName returns the name in the certificates of a datacenter's servers; "" is this
// agent's datacenter.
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

// Server returns a configuration for incoming connections that follows every Reload.
// protocols are offered by ALPN.
func (d *Protocol) Server(protocols ...string) *tls.Config {
	return &tls.Config{
		// GetConfigForClient returns the configuration that is used.
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			l := d.load()
			cert := l.own()
			if cert == nil && l.part.UseAutoCert {
				return nil, fault.Newf(fault.Unavailable, "no TLS connection is possible until the servers have signed this agent's certificate (auto_encrypt)")
			}
			if cert == nil {
				return nil, fault.Newf(fault.Invalid, "no TLS connection is possible until cert_file and key_file are set in %s", d.kind.block)
			}
			c := &tls.Config{
				Certificates: []tls.Certificate{*cert},
				MinVersion:   l.min,
				CipherSuites: l.suites,
				ClientCAs:    l.roots,
				NextProtos:   protocols,
				// A resumed session would keep what was verified before a Reload.
				SessionTicketsDisabled: true,
			}
			autoEncrypt := d.kind.anyName && l.cfg.Mesh.VerifyAgent != nil
			switch {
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

// Client returns a configuration for an outgoing connection. The name is verified,
// except between agents while verify_server_hostname is off. Without ca_file and
// ca_path every peer is refused. The configuration follows Reload, except for the
// lowest version and the suites.
func (d *Protocol) Client(serverName string) *tls.Config {
	l := d.load()
	return &tls.Config{
		ServerName:   serverName,
		MinVersion:   l.min,
		CipherSuites: l.suites,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if cert := d.load().own(); cert != nil {
				return cert, nil
			}
			return new(tls.Certificate), nil
		},
		// VerifyConnection verifies instead, so that the authorities follow Reload and
		// the name is optional.
		InsecureSkipVerify: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			return d.load().verifyDialed(d.kind, cs, serverName, time.Now())
		},
	}
}

// Service returns a configuration for a connection to a service that is not an agent.
// It presents this agent's certificate. The service's certificate must come from the
// protocol's authorities, or from the system's if there are none. The configuration
// does not follow Reload, so call Service for each connection. The caller adds the name
// and may change it.
func (d *Protocol) Service() *tls.Config { return d.load().service() }

// ForService reads the files of a part, and returns what Protocol.Service would for them.
func ForService(part Part) (*tls.Config, error) {
	roots, err := authorities(part, time.Now())
	if err != nil {
		return nil, err
	}
	cert, err := certificate(part)
	return (&current{loaded: &loaded{roots: roots, cert: cert}}).service(), err
}

func (l *current) service() *tls.Config {
	c := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: l.roots}
	if cert := l.own(); cert != nil {
		// Present it also to services that do not list its authority: they decide whom
		// they accept, and report it.
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }
	}
	return c
}

// RequireServer returns an error if the peer of an incoming connection is not a server
// of this datacenter: its certificate must come from an authority and have the name
// server.DATACENTER.DOMAIN. Clients have certificates of the same authority, and must
// not speak raft.
func (d *Protocol) RequireServer(cs tls.ConnectionState) error {
	return d.load().verifyServer(cs, time.Now())
}

func (l *current) verifyServer(cs tls.ConnectionState, now time.Time) error {
	if l.ofMesh(cs) {
		return errMeshServer
	}
	return l.verify(raw(cs), l.cfg.serverName(l.cfg.Datacenter), x509.ExtKeyUsageClientAuth, now)
}

// verifyDialed checks the peer of an outgoing connection.
func (l *current) verifyDialed(k kind, cs tls.ConnectionState, name string, now time.Time) error {
	if k.anyName && l.ofMesh(cs) {
		return errMeshServer
	}
	if k.anyName && !l.part.VerifyServerHostname {
		name = ""
	}
	return l.verify(raw(cs), name, x509.ExtKeyUsageServerAuth, now)
}

func raw(cs tls.ConnectionState) [][]byte {
	out := make([][]byte, len(cs.PeerCertificates))
	for i, c := range cs.PeerCertificates {
		out[i] = c.Raw
	}
	return out
}
