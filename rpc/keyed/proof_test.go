package keyed

import (
	"bytes"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"

	"consul.internal/model/reach"
	"consul.internal/test/harness"
	"consul.internal/test/memnet"
)

func gossipKeys(ids ...byte) (keys [][]byte) {
	for _, id := range ids {
		keys = append(keys, bytes.Repeat([]byte{id}, 32))
	}
	return keys
}

func ringOf(t *testing.T, ids ...byte) (out ring) {
	for _, key := range gossipKeys(ids...) {
		out = append(out, harness.Good(derive(key))(t))
	}
	return out
}

// connection returns the two ends of a connection in memory.
func connection(t *testing.T) (dialed, accepted net.Conn) {
	network := memnet.New(1)
	t.Cleanup(network.Close)
	l := harness.Good(network.Host("10.0.0.1").Listen(t.Context(), "10.0.0.1:8300"))(t)
	return harness.Good(network.Host("10.0.0.2").Dial(t.Context(), "10.0.0.1:8300"))(t), harness.Good(l.Accept())(t)
}

// shake returns the name of the key that each end has accepted, or "", and the dialer's error.
func shake(t *testing.T, dialer, server ring) (atDialer, atServer string, err error) {
	synctest.Test(t, func(t *testing.T) {
		dialed, accepted := connection(t)
		var wg sync.WaitGroup
		wg.Go(func() {
			defer accepted.Close()
			_, _ = io.ReadFull(accepted, make([]byte, 1)) // FirstByte
			if _, key, err := check(t.Context(), accepted, server); err == nil {
				atServer = key.name
			}
		})
		var key *pair
		if _, key, err = prove(t.Context(), dialed, dialer); err == nil {
			atDialer = key.name
		}
		wg.Wait()
	})
	return atDialer, atServer, err
}

// Agents of different releases must derive the same pair.
func TestDerivationIsFixed(t *testing.T) {
	const want = "d2737ebc20f801d2cc7a83352df9c948b96285e0a8b7fb5425b6640dbac929a7"
	if got := hex.EncodeToString(ringOf(t, 1)[0].public); got != want {
		t.Errorf("the public key is %s, want %s", got, want)
	}
}

func TestOneSharedKeySuffices(t *testing.T) {
	for _, tt := range []struct {
		dialer, server []byte
		want           byte
	}{{[]byte{1}, []byte{1}, 1}, {[]byte{1, 2}, []byte{3, 2}, 2}, {[]byte{2, 1}, []byte{1, 2}, 2}} {
		atDialer, atServer, err := shake(t, ringOf(t, tt.dialer...), ringOf(t, tt.server...))
		if want := ringOf(t, tt.want)[0].name; atDialer != want || atServer != want {
			t.Errorf("the keys %v and %v agree on %q and %q (%v), want %s", tt.dialer, tt.server, atDialer, atServer, err, want)
		}
	}
}

func TestOtherKeyIsNamed(t *testing.T) {
	if _, atServer, err := shake(t, ringOf(t, 1), ringOf(t, 2)); atServer != "" || reach.Of(err).Outcome != reach.KeyDiffers {
		t.Errorf("the server accepts %q, and the dialer gets %v; want a refusal that names the key", atServer, err)
	}
}

// The name and the certificate of a key are public, and must not be enough.
func TestPublicPartsProveNothing(t *testing.T) {
	keys := ringOf(t, 1, 2)
	real, other := keys[0], keys[1]
	for name, cert := range map[string]tls.Certificate{
		"own certificate":    other.cert,
		"copied certificate": {Certificate: real.cert.Certificate, PrivateKey: other.cert.PrivateKey},
		"appended certificate": {
			Certificate: [][]byte{other.cert.Certificate[0], real.cert.Certificate[0]}, PrivateKey: other.cert.PrivateKey,
		},
	} {
		stranger := ring{{name: real.name, public: real.public, cert: cert}}
		if _, atServer, _ := shake(t, stranger, ring{real}); atServer != "" {
			t.Errorf("the server has accepted a dialer with its %s", name)
		}
		if atDialer, _, _ := shake(t, ring{real}, stranger); atDialer != "" {
			t.Errorf("the dialer has accepted a server with its %s", name)
		}
	}
}

func TestServerWithoutALPNIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialed, accepted := connection(t)
		var wg sync.WaitGroup
		wg.Go(func() {
			_, _ = io.ReadFull(accepted, make([]byte, 1)) // FirstByte
			cfg := &tls.Config{Certificates: []tls.Certificate{ringOf(t, 2)[0].cert}, ClientAuth: tls.RequireAnyClientCert}
			_ = tls.Server(accepted, cfg).Handshake() // the dialer's error is the subject
		})
		if _, _, err := prove(t.Context(), dialed, ringOf(t, 1)); !errors.Is(err, errOtherKey) {
			t.Errorf("the dialer gets %v, want %v", err, errOtherKey)
		}
		wg.Wait()
	})
}
