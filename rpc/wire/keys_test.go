package wire_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/tlsx"
	"consul.internal/rpc/keyed"
	"consul.internal/rpc/wire"
	"consul.internal/test/harness"
	"consul.internal/test/memnet"
)

const keyedAddr = "10.0.0.1:8300"

// guard returns the Guard of an agent that knows the server at keyedAddr.
func guard(stance keyed.Stance) *keyed.Guard {
	g := keyed.New("", keyed.Policy{VerifyIncoming: true, VerifyOutgoing: true}, keyed.Deps{Logger: zap.NewNop(), Retire: func(keyed.Place) {}})
	g.SetLANKeys([][]byte{bytes.Repeat([]byte{1}, 32)})
	g.SetPeers(keyed.Peers{Servers: map[keyed.Place]keyed.Stance{{Addr: keyedAddr}: stance}})
	return g
}

// certificates returns the settings of an agent with verify_incoming.
func certificates(t testing.TB) *tlsx.Protocol {
	p := pki{t, t.TempDir()}
	ca, caFile := p.authority("ca")
	part := p.cert(ca, "server", tlsx.Server, "dc1", -time.Hour, time.Hour)
	part.CAFile, part.VerifyIncoming, part.VerifyOutgoing, part.VerifyServerHostname = caFile, true, true, true
	return p.door(part)
}

// capture is a Network that records what its connections carry.
type capture struct {
	wire.Network
	mu   sync.Mutex
	seen bytes.Buffer
}

func (c *capture) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.seen.Write(p)
}

func (c *capture) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := c.Network.Dial(ctx, addr)
	return capturedConn{conn, c}, err
}

type capturedConn struct {
	net.Conn
	to io.Writer
}

func (c capturedConn) Read(p []byte) (int, error)  { return io.TeeReader(c.Conn, c.to).Read(p) }
func (c capturedConn) Write(p []byte) (int, error) { return io.MultiWriter(c.to, c.Conn).Write(p) }

// exchange dials a server and sends it a word. It returns the round trips until the echo, and whether the word was readable.
func exchange(t *testing.T, deps func(*testing.T) (server, client wire.Deps)) (trips int, isPlain bool, err error) {
	const roundTrip = 100 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		t.Cleanup(network.Close)
		network.SetDefault(memnet.Rule{Delay: roundTrip / 2})
		server, client := deps(t)
		tap := &capture{Network: network.Host("10.0.0.2")}
		server.Network, client.Network = network.Host("10.0.0.1"), tap
		cfg := wire.DefaultConfig()
		cfg.Addr = keyedAddr
		echo(t, open(t, cfg, server).Calls())
		began := time.Now()
		var c net.Conn
		if c, err = dialer(t, client).DialCallsIn(t.Context(), "", keyedAddr); err == nil {
			err = speak(c)
			trips = int(time.Since(began) / roundTrip)
			_ = c.Close() // the echo has arrived
		}
		isPlain = bytes.Contains(tap.seen.Bytes(), []byte("word"))
	})
	return trips, isPlain, err
}

func TestKeyedConnections(t *testing.T) {
	const noKey keyed.Stance = 0
	for name, tt := range map[string]struct {
		serverHasKey   bool
		client         keyed.Stance // what it knows of the server
		works, isPlain bool
	}{
		"both have the key":              {serverHasKey: true, client: keyed.Asks, works: true},
		"a stranger":                     {serverHasKey: true, client: noKey, isPlain: true},
		"another machine at the address": {client: keyed.Asks},
		"a server of 0.8.0":              {client: keyed.DoesNotAsk, works: true, isPlain: true},
		"a silent server of 0.8.0":       {client: keyed.Silent, works: true, isPlain: true},
		"a silent server was upgraded":   {serverHasKey: true, client: keyed.Silent, works: true},
	} {
		_, isPlain, err := exchange(t, func(*testing.T) (server, client wire.Deps) {
			if tt.serverHasKey {
				server.Keys = guard(keyed.Asks)
			}
			if tt.client != noKey {
				client.Keys = guard(tt.client)
			}
			return server, client
		})
		if (err == nil) != tt.works || isPlain != tt.isPlain {
			t.Errorf("%s: the error is %v, and the word is readable: %t; want success: %t, and %t", name, err, isPlain, tt.works, tt.isPlain)
		}
	}
}

func TestKeyTakesTheRoundTripsOfCertificates(t *testing.T) {
	withKey, _, errKey := exchange(t, func(*testing.T) (wire.Deps, wire.Deps) {
		return wire.Deps{Keys: guard(keyed.Asks)}, wire.Deps{Keys: guard(keyed.Asks)}
	})
	withTLS, _, errTLS := exchange(t, func(t *testing.T) (wire.Deps, wire.Deps) {
		deps := wire.Deps{TLS: certificates(t)}
		return deps, deps
	})
	if harness.Must(t, errKey, errTLS); withKey > withTLS || withKey == 0 {
		t.Errorf("the first reply takes %d round trips with a key, want at most the %d with certificates", withKey, withTLS)
	}
}

// BenchmarkProtection compares a key with certificates, at the only layer in which their calls and pushed changes differ.
func BenchmarkProtection(b *testing.B) {
	for _, kind := range []string{"certificates", "key"} {
		deps := wire.Deps{Keys: guard(keyed.Asks)}
		if kind == "certificates" {
			deps = wire.Deps{TLS: certificates(b)}
		}
		server, client := open(b, wire.DefaultConfig(), deps), dialer(b, deps)
		echo(b, server.Calls())
		server.SetLimit(0)
		dial := func(b *testing.B) net.Conn {
			c, err := client.DialCallsIn(b.Context(), "", server.Addr().String())
			harness.Must(b, err)
			return c
		}
		b.Run(kind+"/handshake", func(b *testing.B) {
			for b.Loop() {
				c := dial(b)
				harness.Must(b, speak(c), c.Close())
			}
		})
		for _, size := range []int{200, 32 << 10} {
			b.Run(fmt.Sprintf("%s/%dB", kind, size), func(b *testing.B) {
				c, message := dial(b), make([]byte, size)
				defer c.Close()
				for b.Loop() {
					_, errWrite := c.Write(message)
					_, errRead := io.ReadFull(c, message)
					harness.Must(b, errWrite, errRead)
				}
			})
		}
	}
}
