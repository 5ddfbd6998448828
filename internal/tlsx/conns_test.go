package tlsx_test

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/tlsx"
)

// TestCloseRefused checks which connections of a listener a reload closes. The client uses
// TLS 1.2, with a certificate that expires before the reload.
func TestCloseRefused(t *testing.T) {
	for _, tt := range []struct {
		name         string
		change       func(*tlsx.Part)
		spared, kept bool
	}{
		{"nothing", func(*tlsx.Part) {}, false, true},
		{"verify_incoming", func(p *tlsx.Part) { p.VerifyIncoming = true }, false, true},
		{"version", func(p *tlsx.Part) { p.MinVersion = "TLSv1_3" }, false, false},
		{"version, spared", func(p *tlsx.Part) { p.MinVersion = "TLSv1_3" }, true, false},
		{"nothing, spared", func(*tlsx.Part) {}, true, true},
		{"its suite", func(p *tlsx.Part) { p.CipherSuites = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256" }, false, true},
		{"its group", func(p *tlsx.Part) { p.Curves = "P-384,X25519" }, false, true},
		{"another group", func(p *tlsx.Part) { p.Curves = "P-384" }, false, false},
		{"another suite", func(p *tlsx.Part) { p.CipherSuites = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384" }, false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFiles(t)
				part := f.cert(f.authority("ca", -9*time.Hour, 9*time.Hour), "own", tlsx.Request{})
				s := settings(t, config(part))
				near, far := net.Pipe()
				defer near.Close()
				l := make(pipes, 1)
				l <- far
				accepted, err := tlsx.NewListener(l, s.InternalRPC.Server()).Accept()
				if err != nil {
					t.Fatal(err)
				}
				go func() { _, _ = io.Copy(io.Discard, accepted) }()
				cfg := s.InternalRPC.Client("")
				cfg.MaxVersion, cfg.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}
				cfg.CurvePreferences = []tls.CurveID{tls.X25519, tls.CurveP256}
				client := tls.Client(near, cfg)
				expect := func(when string, open bool) {
					if _, err := client.Write([]byte("x")); (err == nil) != open {
						t.Fatalf("a write %s: %v", when, err)
					}
				}
				expect("before the reload", true)
				<-time.After(2 * time.Hour)
				release := func() {}
				if tt.spared {
					release = tlsx.Spare(accepted)
				}
				tt.change(&part)
				if err := s.Reload(config(part)); err != nil {
					t.Fatal(err)
				}
				s.CloseRefused()
				release()
				expect("after the reload", tt.kept || tt.spared)
				<-time.After(time.Minute)
				expect("later", tt.kept)
				if again := s.CloseRefused(); len(again) > 0 {
					t.Errorf("a closed connection is still tracked: %v", again)
				}
			})
		})
	}
}

func TestReloadDuringHandshake(t *testing.T) {
	f := newFiles(t)
	part := f.cert(f.authority("ca", -time.Hour, time.Hour), "own", tlsx.Request{})
	s := settings(t, config(part))
	near, _ := net.Pipe()
	c := s.InternalRPC.Track(near)
	defer c.Close()
	part.VerifyIncoming = true
	if err := s.Reload(config(part)); err != nil {
		t.Fatal(err)
	}
	s.CloseRefused()
	if c.Admit(tlsx.Peer{}) == nil {
		t.Error("a plain connection was admitted")
	}
}
