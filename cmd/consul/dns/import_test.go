package dns

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestDryRunAsksTheLeader has files that only the leader can refuse.
func TestDryRunAsksTheLeader(t *testing.T) {
	s := startSession(t)
	const many = "$GENERATE 1-5000 h$ 60 A 10.0.0.1\n" // several parts
	for _, c := range []struct{ zone, text, why string }{
		{"service.consul", "a 60 A 10.0.0.1\n", "the catalog answers the name"},
		{"consul", many + "web.service 60 A 10.0.0.1\n", "line 2: web.service.consul A"},
	} {
		for _, flag := range []string{"-dry-run", "-yes"} {
			s.run(1, fmt.Sprint("zone import ", flag, " ", c.zone, " ", s.file(c.text)), c.why)
		}
	}
	s.run(0, "zone import -dry-run corp.example "+s.file(many), "Nothing was changed")
	s.run(0, "zone list", "No DNS zone")
}

// TestDryRunOfAReader also checks that an agent which ignores ?dry-run never gets a last part.
func TestDryRunOfAReader(t *testing.T) {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			_, _ = w.Write([]byte(`{"Zone":{"Name":"corp.example","ModifyIndex":5}}`))
			return
		}
		if q := r.URL.Query(); q.Get("more") != "true" || q.Get("upload") == "" {
			t.Errorf("release 0.3.0 would write %s", r.URL)
		}
		http.Error(w, "Permission denied", http.StatusForbidden)
	}))
	defer agent.Close()
	t.Setenv("CONSUL_HTTP_ADDR", strings.TrimPrefix(agent.URL, "http://"))
	s := &session{t: t}
	s.run(0, "zone import -dry-run corp.example "+s.file("a 60 A 10.0.0.1\n"), "+ a.corp.example", "would fail with this token: Permission denied")
}

func TestSignedZoneGetsAWarning(t *testing.T) {
	const signature, warning = "a 60 RRSIG A 13 3 60 20300101000000 20200101000000 1 example. AQID", "validate DNSSEC will get SERVFAIL"
	s := startSession(t)
	s.run(0, "zone import -dry-run corp.example "+s.file("a 60 A 10.0.0.1\n"+signature), warning)
	if out := s.run(0, "zone import -dry-run corp.example "+s.file("a 60 A 10.0.0.1\n")); strings.Contains(out, warning) {
		t.Errorf("importing an unsigned zone printed %q, want no warning", out)
	}
	_, primary := s.primary("corp.example.", 7, "a A 10.0.0.1", signature)
	s.run(0, "zone create "+primary+s.keyFile(testSecret)+" corp.example", warning)
}
