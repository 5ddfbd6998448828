package tlsx_test

import (
	"crypto/tls"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/tlsx"
)

// pipes is a listener whose connections are unbuffered: a write returns when the peer
// has read it.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) { return <-p, nil }
func (pipes) Close() error                { return nil }
func (pipes) Addr() net.Addr              { return nil }

// closed returns the configuration of a server that requires client certificates, and
// its authority.
func closed(f files) (*tls.Config, authority) {
	ca := f.authority("ca", -9*time.Hour, 9*time.Hour)
	server := f.cert(ca, "server", tlsx.Request{})
	server.VerifyIncoming = true
	return settings(f.t, config(server)).InternalRPC.Server(), ca
}

// TestRefusedClient checks that a rejected client receives the reason. With TLS 1.3 the
// client considers the handshake complete and sends its request first.
func TestRefusedClient(t *testing.T) {
	for _, tt := range []struct {
		name, authority string // authority of the client's certificate; "" means no certificate
		version         uint16
		wrong           string // expected error; "" means that the client gets an answer
	}{
		{"a certificate", "ca", tls.VersionTLS13, ""},
		{"a certificate, TLS 1.2", "ca", tls.VersionTLS12, ""},
		{"no certificate", "", tls.VersionTLS13, "certificate required"},
		{"no certificate, TLS 1.2", "", tls.VersionTLS12, "handshake failure"},
		{"another authority", "other", tls.VersionTLS13, "unknown certificate authority"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFiles(t)
			synctest.Test(t, func(t *testing.T) {
				server, ca := closed(f)
				part := tlsx.Part{}
				switch tt.authority {
				case "ca":
					part = f.cert(ca, "client", tlsx.Request{})
				case "other":
					part = f.cert(f.authority("other", -9*time.Hour, 9*time.Hour), "client", tlsx.Request{})
				}
				part.CAFile = ca.file
				client := settings(t, config(part)).InternalRPC.Client("")
				client.MinVersion, client.MaxVersion = tt.version, tt.version
				near, far := net.Pipe()
				l := make(pipes, 1)
				l <- far
				go answer(t, tlsx.NewListener(l, server))
				c := tls.Client(near, client)
				err := c.Handshake()
				for range 3 { // a request in several writes
					if err == nil {
						_, err = c.Write([]byte("question"))
					}
				}
				if err == nil {
					_, err = c.Read(make([]byte, 9))
				}
				if (err == nil && tt.wrong != "") || (err != nil && (tt.wrong == "" || !strings.Contains(err.Error(), tt.wrong))) {
					t.Errorf("%v, want %q", err, tt.wrong)
				}
				_ = near.Close() // ends the server's read
			})
		})
	}
}

// answer accepts a connection, reads a request of 24 bytes and answers it.
func answer(t *testing.T, l net.Listener) {
	c, err := l.Accept()
	if err != nil {
		t.Error(err)
		return
	}
	defer func() { _ = c.Close() }() // a rejected client has already closed the connection
	for n, buf := 0, make([]byte, 24); n < len(buf); {
		more, err := c.Read(buf[n:])
		if err != nil {
			return
		}
		n += more
	}
	if _, err := c.Write([]byte("answer")); err != nil {
		t.Error(err)
	}
}

// TestRefusedClientThatSends checks that the server closes the connection of a rejected
// client that keeps sending.
func TestRefusedClientThatSends(t *testing.T) {
	f := newFiles(t)
	synctest.Test(t, func(t *testing.T) {
		server, ca := closed(f)
		near, far := net.Pipe()
		l := make(pipes, 1)
		l <- far
		go answer(t, tlsx.NewListener(l, server))
		err := tls.Client(near, settings(t, config(tlsx.Part{CAFile: ca.file})).InternalRPC.Client("")).Handshake()
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = io.Copy(io.Discard, near) }() // ignores the reason
		for start := time.Now(); err == nil; time.Sleep(10 * time.Millisecond) {
			_, err = near.Write([]byte("x"))
			if time.Since(start) > time.Minute {
				t.Fatal("the server does not close the connection")
			}
		}
	})
}

// TestUnfinishedHandshake checks that a client which stops during the handshake does
// not delay Close on the server.
func TestUnfinishedHandshake(t *testing.T) {
	f := newFiles(t)
	synctest.Test(t, func(t *testing.T) {
		server, ca := closed(f)
		near, far := net.Pipe()
		l := make(pipes, 1)
		l <- far
		c, err := tlsx.NewListener(l, server).Accept()
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = c.(*tls.Conn).Handshake() }()
		client := tls.Client(&stopping{Conn: near}, settings(t, config(tlsx.Part{CAFile: ca.file})).InternalRPC.Client(""))
		if err := client.Handshake(); err == nil {
			t.Fatal("the handshake succeeded")
		}
		synctest.Wait()
		start := time.Now()
		if err := c.Close(); err != nil || time.Since(start) > 0 {
			t.Errorf("closed after %s: %v", time.Since(start), err)
		}
	})
}

// stopping is a client connection that fails after the first write.
type stopping struct {
	net.Conn
	wrote bool
}

func (s *stopping) Write(p []byte) (int, error) {
	if s.wrote {
		return 0, io.ErrClosedPipe
	}
	s.wrote = true
	return s.Conn.Write(p)
}
