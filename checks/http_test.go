package checks

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/model/extcheck"
)

// TestHTTPSProtocols checks that the agent's own checks and external ones speak the protocol that a service offers, and that each
// run has a connection of its own, which it closes.
func TestHTTPSProtocols(t *testing.T) {
	for offer, protocol := range map[string]string{"h2": "HTTP/2.0", "http/1.1": "HTTP/1.1"} {
		t.Run(offer, func(t *testing.T) {
			hanging, cancel := context.WithCancel(t.Context())
			defer cancel()
			s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/hang" {
					cancel()
					<-r.Context().Done()
				}
				if r.Proto != protocol {
					w.WriteHeader(http.StatusHTTPVersionNotSupported)
				}
			}))
			closed := make(chan struct{}, 10)
			s.EnableHTTP2, s.TLS = true, &tls.Config{NextProtos: []string{offer}}
			s.Config.ErrorLog = log.New(io.Discard, "", 0)
			s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
				if state == http.StateClosed {
					closed <- struct{}{}
				}
			}
			s.StartTLS()
			defer s.Close()
			run := prepared(t, definition.Check{HTTP: s.URL, TLSSkipVerify: true}, nil)
			for range 2 {
				if status, output := run(); status != catalog.Passing {
					t.Fatalf("the check is %s: %s", status, output)
				}
				<-closed
			}
			task := &extcheck.Task{Definition: catalog.CheckDefinition{HTTP: s.URL, TLSSkipVerify: true}}
			if r := Guarded(t.Context(), task, onlyTo(s.Listener.Addr())); r.Status != catalog.Passing {
				t.Fatalf("the external check is %s: %s", r.Status, r.Output)
			}
			<-closed
			task.Definition.HTTP += "/hang"
			if r := Guarded(hanging, task, onlyTo(s.Listener.Addr())); r.Status != catalog.Critical {
				t.Fatalf("the check of a service that hangs is %s: %s", r.Status, r.Output)
			}
			<-closed
		})
	}
}

// TestHTTPOutputLacksTheQuery checks every kind of output, also where the URL is quoted or comes back in a redirect.
func TestHTTPOutputLacksTheQuery(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/hang":
			<-r.Context().Done()
		case "/login":
			http.Redirect(w, r, "http://127.0.0.1:1/form?next="+url.QueryEscape(r.RequestURI), http.StatusFound)
		default:
			_, _ = io.WriteString(w, "cannot GET "+r.RequestURI)
		}
	}))
	defer s.Close()
	for base, wanted := range map[string]string{
		s.URL + "/echo":       "HTTP GET " + s.URL + "/echo: 200 OK Output: cannot GET /echo",
		s.URL + "/hang":       `GET "` + s.URL + `/hang": no response within the timeout`,
		s.URL + "/login":      `Get "http://127.0.0.1:1/form": `,
		"http://127.0.0.1:1/": `Get "http://127.0.0.1:1/": `,
	} {
		for _, secret := range []string{"?key=s3cret", `?key="s3cret"#s3cret`} {
			d := &definition.Check{HTTP: base + secret}
			if strings.HasSuffix(base, "/hang") {
				d.Timeout = 20 * time.Millisecond
			}
			if _, output := probeOnce(t, d, 4096); strings.Contains(output, "s3cret") || !strings.HasPrefix(output, wanted) {
				t.Errorf("%s has the output %q, want %q without the query", d.HTTP, output, wanted)
			}
		}
	}
}
