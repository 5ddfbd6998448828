package agent

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
)

func TestHealthNeedsAResult(t *testing.T) {
	critical, passing := &catalog.Check{Status: catalog.Critical}, &catalog.Check{Status: catalog.Passing}
	for name, c := range map[string]struct {
		checks []*checkEntry
		want   catalog.LocalHealth
	}{
		"no check":                  {nil, catalog.LocalHealthy},
		"warning":                   {[]*checkEntry{{check: passing}, {check: &catalog.Check{Status: catalog.Warning}}}, catalog.LocalHealthy},
		"failed":                    {[]*checkEntry{{check: passing}, {check: critical}}, catalog.LocalFailed},
		"added by a reload":         {[]*checkEntry{{check: critical, pending: true}}, catalog.LocalUnknown},
		"not run since a crash":     {[]*checkEntry{{check: passing}, {check: critical, unchecked: true}}, catalog.LocalUnknown},
		"only an initial status":    {[]*checkEntry{{check: passing, unchecked: true}}, catalog.LocalUnknown},
		"failed beside one not run": {[]*checkEntry{{check: critical}, {check: critical, unchecked: true}}, catalog.LocalFailed},
	} {
		s := newState(new(catalog.Node), 0, nil, nil)
		s.services["Web"], s.byService["Web"] = &serviceEntry{service: &catalog.Service{ID: "Web", Port: 80}}, map[string]*checkEntry{}
		for i, e := range c.checks {
			s.byService["Web"][string(rune('a'+i))] = e
		}
		web, moved := &catalog.Service{ID: "web", Port: 80}, &catalog.Service{ID: "web", Port: 81}
		got := s.health([]catalog.ServiceHash{catalog.HashService(web), catalog.NodeHash, catalog.HashService(moved)})
		if got[0] != c.want || got[1] != catalog.LocalHealthy || got[2] != catalog.LocalGone {
			t.Errorf("%s: health of web, the node and web at another port = %v, want %d, healthy and gone", name, got, c.want)
		}
	}
}

// TestMarkAfterReconnectIsDeleted lets the leader's write arrive after the agent has synchronised.
func TestMarkAfterReconnectIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers()
		l := open(t, s, testConfig())
		l.service(`{"Name":"web","Check":{"TTL":"100h"}}`)
		l.ttl("service:web", catalog.Critical, "down")
		time.Sleep(time.Second)
		l.ReportHealth([]catalog.ServiceHash{catalog.HashService(&catalog.Service{ID: "web", Name: "web"})})
		time.Sleep(time.Second)
		s.mu.Lock()
		s.checks["mark"] = &catalog.Check{CheckID: "mark", ServiceID: "web", Status: catalog.Critical}
		s.mu.Unlock()
		time.Sleep(resendDelay)
		want(t, "after the report", s.holds(), "service web", "check service:web=critical")
	})
}
