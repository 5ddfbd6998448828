//go:build linux

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

const (
	lateBy = 200 * time.Millisecond
	// catalogLimit is the time limit from the election of a leader until the catalog
	// has the services that were registered without one.
	catalogLimit = time.Second
)

// TestOwnWrites checks that the next request after an acknowledged change sees it: over
// DNS at the same agent, and over HTTP at any other. One follower applies the log late,
// and later the leader is killed. At the end all servers are dead, and only the first
// registration may take long.
func TestOwnWrites(t *testing.T) {
	l := started(t, shape{servers: 3, clients: 1})
	leader, c := l.leader(), l.clients[0]
	late := l.followers()[0]
	l.net.Delay(leader.host, late.host, lateBy, 0)
	n, missed := 0, 0
	round := func(a *agent) {
		t.Helper()
		others := slices.DeleteFunc(l.agents(), func(o *agent) bool { return o == a || !o.alive() })
		other := others[n%len(others)]
		n++
		if err := a.ownWrites(l.ctx, other, fmt.Sprintf("own-%d", n)); err != nil {
			missed++
			if missed <= maxBad {
				t.Errorf("round %d, written at %s, read at %s: %v", n, a.name, other.name, err)
			}
		}
	}
	for _, a := range []*agent{c, late, leader} {
		for range rounds(6, 1000) {
			round(a)
		}
	}
	l.net.Reset()
	for range rounds(1, 20) {
		old := l.leader()
		old.kill()
		for range 5 {
			round(c)
		}
		old.start()
		l.settle()
	}
	figures(t, "own writes", nil, "rounds=%d missed=%d", n, missed)
	l.withoutServers(c)
}

// ownWrites registers a service, fails its check and deregisters the service. After
// each step it queries this agent and another one once.
func (a *agent) ownWrites(ctx context.Context, other *agent, name string) error {
	check := name + "-alive"
	seen := func(what, query string, want int, addrs ...string) error {
		var list []json.RawMessage
		if err := other.get(ctx, "/v1/health/service/"+name+query, &list); err != nil {
			return fmt.Errorf("after %s: %w", what, err)
		}
		if len(list) != want {
			return fmt.Errorf("after %s: %s shows %d instances", what, other.name, len(list))
		}
		if err := a.answers(ctx, name+".service.consul.", addrs...); err != nil {
			return fmt.Errorf("after %s: %w", what, err)
		}
		return nil
	}
	if err := a.put(ctx, "/v1/agent/service/register", map[string]any{
		"Name": name, "Port": 80, "Check": map[string]any{"CheckID": check, "TTL": "1h", "Status": "passing"},
	}); err != nil {
		return err
	}
	err := seen("the registration", "?passing", 1, a.host.Addr().String())
	if e := a.put(ctx, "/v1/session/create", map[string]any{"Checks": []string{"serfHealth", check}}); e != nil {
		err = errors.Join(err, e)
	}
	if e := a.put(ctx, "/v1/agent/check/fail/"+check, nil); e != nil {
		return errors.Join(err, e)
	}
	err = errors.Join(err, seen("the failure", "?passing", 0))
	if e := a.put(ctx, "/v1/agent/service/deregister/"+name, nil); e != nil {
		return errors.Join(err, e)
	}
	return errors.Join(err, seen("the deregistration", "", 0))
}

// withoutServers registers services at a client while no server runs, and checks that
// they reach the catalog once there is a leader.
func (l *lab) withoutServers(c *agent) {
	l.t.Helper()
	for _, s := range l.servers {
		s.kill()
	}
	const services = 5
	var took []time.Duration
	for i := range services {
		begin := time.Now()
		if err := c.put(l.ctx, "/v1/agent/service/register", map[string]any{"Name": fmt.Sprintf("alone-%d", i), "Port": 80}); err != nil {
			l.t.Errorf("registration %d without servers: %v", i+1, err)
		}
		took = append(took, time.Since(begin))
	}
	for _, s := range l.servers {
		s.start()
	}
	l.leader()
	there, err := await(l.ctx, longWait, func(ctx context.Context) error {
		var all map[string]any
		if err := c.get(ctx, "/v1/catalog/services", &all); err != nil {
			return err
		}
		for i := range services {
			if _, ok := all[fmt.Sprintf("alone-%d", i)]; !ok {
				return fmt.Errorf("alone-%d is not in the catalog", i)
			}
		}
		return nil
	})
	if err != nil {
		l.t.Error(err)
	}
	figures(l.t, "first registration without servers", took[:1], "")
	judge(l.t, "further registrations without servers", took[1:], lateBy, 0)
	judge(l.t, "in the catalog after a leader is elected", []time.Duration{there}, catalogLimit, catalogLimit)
}
