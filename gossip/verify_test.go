package gossip

import (
	"bytes"
	"io"
	"net"
	"testing"
	"testing/iotest"
	"testing/synctest"
)

// TestSetVerify checks packets and streams in both directions between a member whose switches
// change, and members without a key, with the key, and with another one.
func TestSetVerify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		open := func(i int, keys ...string) *Pool {
			c := l.config(i)
			c.Label, c.Encryption.Keys = "lan", keys
			return l.open(c)
		}
		p, plain, strict, stranger := open(0, keyA), open(1), open(2, keyA), open(3, keyB)
		for _, v := range []struct{ in, out bool }{{false, false}, {false, true}, {true, true}, {true, false}, {false, false}} {
			p.SetVerify(v.in, v.out)
			for other, want := range map[*Pool]bool{plain: !v.in && !v.out, strict: v.out, stranger: false} {
				for from, to := range map[*Pool]*Pool{p: other, other: p} {
					_, packet := from.prober.ping(to.cfg.Name, to.Advertised())
					_, stream := from.Join(t.Context(), []string{to.Advertised().String()}, true)
					if (packet == nil) != want || (stream == nil) != want {
						t.Errorf("%+v, %s to %s: packet %v, stream %v", v, from.cfg.Name, to.cfg.Name, packet, stream)
					}
				}
			}
		}
	})
}

type readerConn struct {
	net.Conn
	r io.Reader
}

func (c readerConn) Read(p []byte) (int, error) { return c.r.Read(p) }

// TestPlainStreamInPieces checks that no byte of a plain message passes, however it is split.
func TestPlainStreamInPieces(t *testing.T) {
	v := &verifier{header: []byte("\xf4\x03lan")}
	v.incoming.Store(true)
	for stream, want := range map[string]string{"\xf4\x03lan\x06\x0a\x0a": "\xf4\x03lan", "\xf4\x03lan\x0a\x06\x06": "\xf4\x03lan\x0a\x06\x06"} {
		for i := range len(stream) {
			r := io.MultiReader(iotest.OneByteReader(bytes.NewBufferString(stream[:i])), bytes.NewBufferString(stream[i:]))
			if got, err := io.ReadAll(v.accepted(readerConn{r: r})); string(got) != want || (err == nil) != (want == stream) {
				t.Errorf("%q split at %d: %q, %v", stream, i, got, err)
			}
		}
	}
}
