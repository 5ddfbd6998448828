package agent

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// refuse makes ACLs deny the given tokens and IDs, and nothing else.
func (s *servers) refuse(keys ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.deny)
	for _, key := range keys {
		s.deny[key] = fault.Newf(fault.Denied, "ACL not found")
	}
}

// TestEditedCheckWithoutItsToken edits a service after its token was deleted. The instance must stay in DNS until a check fails,
// and no longer.
func TestEditedCheckWithoutItsToken(t *testing.T) {
	web := func(tags []string, checks ...definition.Check) Set {
		return Set{Services: []definition.Service{{Name: "web", Token: "old", Tags: tags, Checks: checks}}}
	}
	a, noted := silent("a"), silent("a")
	noted.Notes = "new"
	for name, tt := range map[string]struct {
		after  Set
		fails  string
		denied []string // for the agent's token too
		holds  []string
	}{
		"notes":                {web(nil, noted), "service:web", []string{"service:web"}, nil},
		"tags":                 {web([]string{"new"}, a), "service:web", []string{"service:web"}, nil},
		"renumbered":           {web(nil, a, silent("b")), "service:web:1", nil, nil},
		"added":                {web(nil, a, silent("b")), "service:web:2", nil, nil},
		"agent token may tell": {web(nil, noted), "service:web", nil, []string{"service web", "check service:web=critical"}},
	} {
		t.Run(name, func(t *testing.T) {
			withFiles(t, web(nil, a), func(t *testing.T, s *servers, l *testLocal, apply func(Set) *testLocal) {
				l.result("service:web", catalog.Passing)
				synctest.Wait()
				s.refuse(append(tt.denied, "token:old")...)
				l = apply(tt.after)
				time.Sleep(time.Minute)
				if !s.answers()["web"] {
					t.Errorf("the healthy instance has left DNS: %q", s.holds())
				}
				l.result(tt.fails, catalog.Critical)
				synctest.Wait()
				want(t, "after the failure", s.holds(), tt.holds...)
				s.take()
				time.Sleep(5 * time.Minute)
				want(t, "later writes", s.take())
				if c := s.check("service:web"); c != nil && c.Notes != "" {
					t.Errorf("the agent's token has written the notes %q", c.Notes)
				}
				s.refuse()
				for id := range l.Checks() {
					l.result(id, catalog.Passing)
				}
				time.Sleep(5 * time.Minute)
				if !s.answers()["web"] {
					t.Errorf("the instance is not back with a valid token: %q", s.holds())
				}
			})
		})
	}
}

// TestRefusedRequestLeavesTheServiceAlone checks that a critical check which is rolled back takes no instance out of DNS.
func TestRefusedRequestLeavesTheServiceAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers()
		l := open(t, s, testConfig())
		l.service(`{"Name":"web","Check":{"TTL":"1h","Status":"passing"}}`)
		s.refuse("token:weak")
		s.take()
		for _, id := range []string{"new", "service:web"} {
			def := definition.Check{ID: id, Name: "other", ServiceID: "web", TTL: time.Hour, Status: catalog.Critical, Token: "weak"}
			if err := l.RegisterCheck(t.Context(), &def); !errors.Is(err, fault.Denied) {
				t.Errorf("RegisterCheck(%s) = %v, want a denial", id, err)
			}
			synctest.Wait()
		}
		for _, call := range s.take() {
			if strings.Contains(call, "critical") || strings.HasSuffix(call, "deregister web") {
				t.Errorf("the servers were told %q", call)
			}
		}
		want(t, "catalog", s.holds(), "service web", "check service:web=passing")
	})
}

// TestDeregistrationOutlastsDownPolicy deregisters a service while the servers restart without their primary datacenter. They then
// deny writes, and their reads omit the node without an error.
func TestDeregistrationOutlastsDownPolicy(t *testing.T) {
	for name, readsLag := range map[string]bool{"between two passes": false, "between a read and a write": true} {
		t.Run("the outage ends "+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newServers()
				l := open(t, s, testConfig())
				l.service(`{"Name":"web"}`)
				outage := func(denial error, hidden bool) {
					s.mu.Lock()
					defer s.mu.Unlock()
					s.deny["token:"], s.refuseNode, s.hidden = denial, denial, hidden
					s.committed = func() { s.hidden = false }
				}
				s.fail(fault.NoLeader)
				if err := l.DeregisterService(t.Context(), "web"); err != nil {
					t.Fatal(err)
				}
				outage(fault.Because(fault.DownPolicy, fault.Newf(fault.Denied, "Permission denied")), true)
				s.fail(nil)
				time.Sleep(10 * time.Second)
				outage(nil, readsLag)
				time.Sleep(3 * time.Second)
				want(t, "catalog", s.holds())
				s.take()
				time.Sleep(5 * time.Minute)
				want(t, "later writes", s.take())
			})
		})
	}
}
