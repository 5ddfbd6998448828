package keyed

import (
	"context"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"net"
	"slices"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/reach"
)

// FirstByte begins a connection to the server port that proves a key.
const FirstByte byte = 0xc6

const (
	// purpose separates the derived key from every other use of the gossip key. It must not change.
	purpose = "consul/server-port/ed25519/1"
	// maxOffered limits the keys that a dialer names. The primary key is the first of them.
	maxOffered = 16
)

// pair is the key pair of one gossip key.
type pair struct {
	name   string // for ALPN; it is derived from the public key, so it is no secret
	public ed25519.PublicKey
	cert   tls.Certificate
}

func derive(gossipKey []byte) (*pair, error) {
	seed, err := hkdf.Key(sha256.New, gossipKey, nil, purpose, ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	private := ed25519.NewKeyFromSeed(seed)
	public := private.Public().(ed25519.PublicKey)
	// TLS needs a certificate to carry the key. Nothing else in it is checked.
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		return nil, err
	}
	name := fmt.Sprintf("consul-key-%.8x", sha256.Sum256(public))
	return &pair{name: name, public: public, cert: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}}, nil
}

// ring is a keyring, with the primary key first.
type ring []*pair

// find returns the key with a name, or nil.
func (r ring) find(name string) *pair {
	if i := slices.IndexFunc(r, func(p *pair) bool { return p.name == name }); i >= 0 {
		return r[i]
	}
	return nil
}

func (r ring) has(p *pair) bool { return r.find(p.name) != nil }

func (r ring) names() (names []string) {
	for _, p := range r {
		names = append(names, p.name)
	}
	return names
}

var (
	errOtherKey = errors.New("the peer does not have the gossip key that it has named")
	errNoKey    = fault.Newf(fault.Denied, "the agent has none of this server's gossip keys: unless that machine was retired, "+
		`set encrypt there to the key that "consul keyring -list-primary" shows here`)
)

// verify checks the peer's public key. The handshake then checks that the peer has signed with it. p may be nil.
func (p *pair) verify(cs tls.ConnectionState) error {
	if p == nil || len(cs.PeerCertificates) != 1 || !p.public.Equal(cs.PeerCertificates[0].PublicKey) {
		return errOtherKey
	}
	return nil
}

// prove sends FirstByte and runs the dialer's handshake. It returns the key that the server has chosen and proved.
func prove(ctx context.Context, c net.Conn, keys ring) (*tls.Conn, *pair, error) {
	var chosen *pair
	t := tls.Client(&announcingConn{Conn: c}, &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, NextProtos: keys[:min(len(keys), maxOffered)].names(),
		InsecureSkipVerify: true, // VerifyConnection pins the key
		VerifyConnection: func(cs tls.ConnectionState) error {
			chosen = keys.find(cs.NegotiatedProtocol)
			return chosen.verify(cs)
		},
		// TLS 1.3 asks for this after VerifyConnection has passed.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &chosen.cert, nil },
	})
	err := t.HandshakeContext(ctx)
	op, _ := errors.AsType[*net.OpError](err)
	if isRefused := op != nil && op.Op == "remote error"; isRefused || errors.Is(err, errOtherKey) {
		err = reach.Mark(reach.KeyDiffers, "", fmt.Errorf("the server has none of this agent's gossip keys: %w", err))
	}
	return t, chosen, err
}

// announcingConn sends FirstByte in the packet of its first write.
type announcingConn struct {
	net.Conn
	announced bool // guarded by the lock that tls.Conn holds for a write
}

func (c *announcingConn) Write(p []byte) (int, error) {
	if c.announced {
		return c.Conn.Write(p)
	}
	c.announced = true
	n, err := c.Conn.Write(append([]byte{FirstByte}, p...))
	return max(n-1, 0), err
}

// check runs the server's handshake. It chooses the dialer's first key in the first ring that has one of them.
func check(ctx context.Context, c net.Conn, rings ...ring) (*tls.Conn, *pair, error) {
	var chosen *pair
	choose := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		for _, keys := range rings {
			for _, name := range hello.SupportedProtos {
				if chosen = keys.find(name); chosen != nil {
					return &tls.Config{
						MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, NextProtos: []string{name},
						Certificates: []tls.Certificate{chosen.cert}, ClientAuth: tls.RequireAnyClientCert, VerifyConnection: chosen.verify,
					}, nil
				}
			}
		}
		return nil, errNoKey
	}
	t := tls.Server(c, &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: choose})
	err := t.HandshakeContext(ctx)
	return t, chosen, err
}
