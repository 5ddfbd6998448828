package checks

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

func TestUntrustedShowsNoCertificate(t *testing.T) {
	ours := newPapers(t)
	own := loadTLS(t, ours.part).InternalRPC.Service
	addr, _ := ours.demanding(t, tls.VersionTLS12)
	for kind, d := range overTLS(addr) {
		for _, d.Untrusted = range []bool{false, true} {
			if status, output := prepared(t, d, own)(); (status == catalog.Critical) != d.Untrusted {
				t.Errorf("%s, untrusted %t: %s %s", kind, d.Untrusted, status, output)
			}
		}
	}
}

func TestUntrustedFollowsNoRedirect(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery == "key=secret" {
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		}
	}))
	defer s.Close()
	status, output := prepared(t, definition.Check{HTTP: s.URL + "/health?key=secret", Untrusted: true}, nil)()
	if status != catalog.Critical || !strings.Contains(output, "/health: 302") || strings.Contains(output, "secret") {
		t.Errorf("untrusted probe = %s, %q; want critical with status 302 and without the secret", status, output)
	}
}
