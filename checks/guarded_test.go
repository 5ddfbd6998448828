package checks

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/extcheck"
)

// onlyTo replaces extcheck.Guard, which refuses all of loopback.
func onlyTo(addrs ...net.Addr) func(netip.AddrPort) error {
	return func(to netip.AddrPort) error {
		for _, addr := range addrs {
			if addr.String() == to.String() {
				return nil
			}
		}
		return errors.New("refused by the test")
	}
}

func TestGuardedSendsNothingToRefusedAddresses(t *testing.T) {
	var connections atomic.Int32
	refused := httptest.NewUnstartedServer(nil)
	refused.Config.ConnState = func(net.Conn, http.ConnState) { connections.Add(1) }
	refused.Start()
	defer refused.Close()
	redirecting := httptest.NewServer(http.RedirectHandler(refused.URL, http.StatusFound))
	defer redirecting.Close()
	addr := refused.Listener.Addr().String()
	_, port, _ := net.SplitHostPort(addr)
	for _, task := range []extcheck.Task{
		{Ping: "127.0.0.1"},
		{Definition: catalog.CheckDefinition{TCP: addr}},
		{Definition: catalog.CheckDefinition{TCP: "localhost:" + port, TCPUseTLS: true}},
		{Definition: catalog.CheckDefinition{UDP: addr}},
		{Definition: catalog.CheckDefinition{GRPC: addr + "/web"}},
		{Definition: catalog.CheckDefinition{H2PING: addr}},
		{Definition: catalog.CheckDefinition{HTTP: refused.URL}},
		{Definition: catalog.CheckDefinition{HTTP: "https://" + addr}},
	} {
		if r := Guarded(t.Context(), &task, onlyTo(redirecting.Listener.Addr())); r != (extcheck.Result{Output: "refused by the test"}) {
			t.Errorf("Guarded(%+v) = %+v, want only the refusal as output", task, r)
		}
	}
	redirected := &extcheck.Task{Definition: catalog.CheckDefinition{HTTP: redirecting.URL}}
	if r := Guarded(t.Context(), redirected, onlyTo(redirecting.Listener.Addr())); r.Status != catalog.Critical {
		t.Errorf("a redirect to a refused address: %+v", r)
	}
	post := &extcheck.Task{Definition: catalog.CheckDefinition{HTTP: refused.URL, Method: http.MethodPost}}
	if r := Guarded(t.Context(), post, onlyTo(refused.Listener.Addr())); r.Status != "" {
		t.Errorf("POST: %+v", r)
	}
	if n := connections.Load(); n > 0 {
		t.Errorf("the refused server saw %d events of connections", n)
	}
}

func TestGuardedOutputQuotesNoReply(t *testing.T) {
	const secret = "s3cret"
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, map[string]string{
			"/ok":       "HTTP/1.0 200 s3cret\r\n\r\ns3cret",
			"/busy":     "HTTP/1.0 429 s3cret\r\n\r\ns3cret",
			"/error":    "HTTP/1.0 500 s3cret\r\n\r\ns3cret",
			"/redirect": "HTTP/1.0 302 Found\r\nLocation: gopher://s3cret/s3cret\r\n\r\n",
			"/banner":   "s3cret s3cret\r\n\r\n",
			"*":         "s3cret s3cret s3cret\r\n\r\n", // the preface of HTTP/2
		}[r.URL.Path])
	}))
	defer s.Close()
	addr := s.Listener.Addr()
	for _, c := range []struct {
		d    catalog.CheckDefinition
		want catalog.Status
	}{
		{catalog.CheckDefinition{HTTP: s.URL + "/ok"}, catalog.Passing},
		{catalog.CheckDefinition{HTTP: s.URL + "/busy"}, catalog.Warning},
		{catalog.CheckDefinition{HTTP: s.URL + "/error"}, catalog.Critical},
		{catalog.CheckDefinition{HTTP: s.URL + "/redirect"}, catalog.Critical},
		{catalog.CheckDefinition{HTTP: s.URL + "/banner"}, catalog.Critical},
		{catalog.CheckDefinition{GRPC: addr.String()}, catalog.Critical},
		{catalog.CheckDefinition{H2PING: addr.String()}, catalog.Critical},
		{catalog.CheckDefinition{TCP: addr.String()}, catalog.Passing},
	} {
		r := Guarded(t.Context(), &extcheck.Task{Definition: c.d}, onlyTo(addr))
		if r.Status != c.want || r.Output == "" || strings.Contains(r.Output, secret) {
			t.Errorf("%+v: %+v, want %s", c.d, r, c.want)
		}
	}
}

func TestURLStaysSecret(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			http.Redirect(w, r, "/next", http.StatusFound)
		} else if r.Referer() != "" {
			t.Errorf("the redirect gets the Referer %s", r.Referer())
		}
	}))
	defer s.Close()
	for _, credentials := range []string{"monitor:s3cret", "s3cret", "s3cret:", "monitor:a%40s3cret", "monitor:a@s3cret"} {
		task := &extcheck.Task{Definition: catalog.CheckDefinition{HTTP: "http://" + credentials + "@" + s.Listener.Addr().String() + "/?a=@"}}
		r := Guarded(t.Context(), task, onlyTo(s.Listener.Addr()))
		d := task.Check()
		_, own := withoutSecrets(d, httpProbe(d, &http.Client{CheckRedirect: redirects(d)}, 100))(t.Context())
		masked := "***@" + s.Listener.Addr().String()
		if strings.Contains(r.Output+own, "s3cret") || !strings.Contains(r.Output, masked+"/: 200") || !strings.Contains(own, masked+"/: 200") {
			t.Errorf("%s: %s, and at its own agent %s", credentials, r.Output, own)
		}
	}
	for _, url := range []string{"http://u:s3cret%zz@db/", "http://u:s3cret/x@db/", "ftp://u:s3cret@db/", "http://db:0/?s3cret", "http://d b/?s3cret"} {
		r := Guarded(t.Context(), &extcheck.Task{Definition: catalog.CheckDefinition{HTTP: url}}, onlyTo())
		if !strings.Contains(r.Output, "HTTP") || strings.Contains(r.Output, "s3cret") {
			t.Errorf("Guarded(%s) has output %q, want it to mention HTTP and hide the secret", url, r.Output)
		}
	}
}

func TestGuardedVerifiesAndPresentsNoCertificate(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(r.TLS.PeerCertificates) > 0 {
			w.WriteHeader(http.StatusTeapot)
		}
	}))
	s.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
	s.StartTLS()
	defer s.Close()
	task := &extcheck.Task{Definition: catalog.CheckDefinition{HTTP: s.URL}}
	if r := Guarded(t.Context(), task, onlyTo(s.Listener.Addr())); r.Status != catalog.Critical || !strings.Contains(r.Output, "certificate") {
		t.Errorf("with an unknown authority: %+v", r)
	}
	task.Definition.TLSSkipVerify = true
	if r := Guarded(t.Context(), task, onlyTo(s.Listener.Addr())); r.Status != catalog.Passing {
		t.Errorf("without verification: %+v", r)
	}
}

func TestGuardedPing(t *testing.T) {
	allowed := onlyTo(net.UDPAddrFromAddrPort(netip.MustParseAddrPort("127.0.0.1:" + unusedPort)))
	if r := Guarded(t.Context(), &extcheck.Task{Ping: "127.0.0.1"}, allowed); r.Status != catalog.Passing {
		t.Errorf("Guarded ping of an allowed address = %+v, want passing", r)
	}
}
