package agent

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// TestHeartbeatWithAnotherToken checks that a heartbeat either brings a service back whose token was deleted, or fails.
func TestHeartbeatWithAnotherToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers()
		l := open(t, s, testConfig())
		l.service(`{"Name":"web","Token":"old","Check":{"TTL":"10s","Status":"passing"}}`)
		deny := func(keys ...string) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.deny = map[string]error{}
			for _, key := range keys {
				s.deny[key] = fault.Newf(fault.Denied, "ACL not found")
			}
		}
		deny("token:old", "service:web") // the agent's token may only deregister
		time.Sleep(11 * time.Second)
		want(t, "expired", s.holds())

		deny("token:old", "token:weak", "token:")
		for i := range 3 {
			if err := l.Heartbeat(t.Context(), "service:web", catalog.Passing, "", "weak"); !errors.Is(err, fault.Denied) {
				t.Errorf("heartbeat %d with a token that the servers refuse: %v", i, err)
			}
			time.Sleep(time.Second)
		}
		want(t, "refused", s.holds())

		if err := l.Heartbeat(t.Context(), "service:web", catalog.Passing, "", "new"); err != nil {
			t.Error(err)
		}
		want(t, "back", s.holds(), "service web", "check service:web=passing")
		if err := l.Heartbeat(t.Context(), "service:web", catalog.Warning, "", "other"); err != nil {
			t.Error(err)
		}
		if e, _ := l.state.service("web"); e.token != "new" {
			t.Errorf("the service has the token %q; a token that works must stay", e.token)
		}
	})
}

// TestFirstOutputIsWrittenAtOnce checks that a check which fails from the start says why without the delay of later outputs.
func TestFirstOutputIsWrittenAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServers()
		cfg := testConfig()
		cfg.CheckUpdateInterval = 5 * time.Minute
		l := open(t, s, cfg)
		l.check(`{"Name":"x","TTL":"100h"}`)
		for _, output := range []string{"connection refused", "refused again"} {
			l.ttl("x", catalog.Critical, output)
			time.Sleep(time.Second)
			if got := s.check("x").Output; got != "connection refused" {
				t.Errorf("after %q the catalog has %q", output, got)
			}
		}
	})
}
