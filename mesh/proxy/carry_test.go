package proxy

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
)

// TestPeerEndsWithinARecord has a peer that is not a built-in proxy. It may omit close_notify,
// but a partial record means that data was lost.
func TestPeerEndsWithinARecord(t *testing.T) {
	f, ended := newFixture(t, Config{}), make(chan error, 1)
	addr := f.db(func(c *net.TCPConn) {
		_, _ = io.CopyN(c, c, 1)
		_, err := io.ReadAll(c)
		ended <- err
	})
	for _, rest := range [][]byte{nil, {23, 3}, {23, 3, 3, 0, 100, 1}} {
		c := f.dial(addr)
		peer := tls.Client(c, &tls.Config{Certificates: []tls.Certificate{*f.leaves["web"]}, InsecureSkipVerify: true})
		must(0, ping(peer))
		must(c.Write(rest))
		must(0, c.CloseWrite())
		if err := <-ended; (err == nil) != (rest == nil) {
			t.Errorf("after the bytes %v the program's stream ends with error %v", rest, err)
		}
	}
}
