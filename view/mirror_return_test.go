package view_test

import (
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

func TestMirrorAwaitsReturnOfOwnNode(t *testing.T) {
	web := func(node string, version uint64, failing ...string) changefeed.Change {
		c := set(node, "w", "web", "")
		c.Instance.Service.ModifyIndex = version
		for _, id := range failing {
			c.Instance.Checks = append(c.Instance.Checks, &catalog.Check{CheckID: id, Status: catalog.Critical})
		}
		return c
	}
	const kept, current = "web: own/w stale", "web: new/w own/w"
	for name, c := range map[string]struct {
		inOutage changefeed.Change
		// then must end the wait. It is nil if the mirror must not wait.
		then func(*testing.T, *server, *view.Mirror)
	}{
		"the node returns":      {web("own", 6, catalog.SerfHealth), func(_ *testing.T, s *server, _ *view.Mirror) { s.apply(7, web("own", 7)) }},
		"the node stays failed": {web("own", 6, catalog.SerfHealth), func(*testing.T, *server, *view.Mirror) { time.Sleep(2 * time.Second) }},
		"its check fails": {web("own", 6, catalog.SerfHealth), func(_ *testing.T, s *server, _ *view.Mirror) {
			s.apply(7, web("own", 7, catalog.SerfHealth, "http"))
		}},
		"a request waits for its change": {web("own", 6, catalog.SerfHealth), func(t *testing.T, _ *server, m *view.Mirror) {
			if err := m.WaitIndex(t.Context(), 6); err != nil {
				t.Fatal(err)
			}
			want(t, "right after WaitIndex", say(m, t, "web"), current)
		}},
		"its check has failed":    {inOutage: web("own", 6, catalog.SerfHealth, "http")},
		"another node has failed": {inOutage: web("new", 6, catalog.SerfHealth)},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := newServer()
				s.apply(4, web("own", 4))
				net := newNetwork(s)
				m := newMirror(t, net, func(_ *view.MirrorConfig, d *view.MirrorDeps) { d.Node = "Own" })
				want(t, "at first", say(m, t, "web"), "web: own/w")
				net.isolate(true)
				time.Sleep(time.Minute)
				s.apply(5, web("new", 5))
				s.apply(6, c.inOutage)
				net.isolate(false)
				for !m.Stats().Connected {
					time.Sleep(10 * time.Millisecond)
				}
				time.Sleep(time.Second)
				if c.then != nil {
					want(t, "a second after the outage", say(m, t, "web"), kept)
					c.then(t, s, m)
					time.Sleep(100 * time.Millisecond)
					synctest.Wait()
				}
				want(t, "in the end", say(m, t, "web"), current)

				s.apply(8, web("own", 8))
				s.apply(9, web("own", 9, catalog.SerfHealth))
				time.Sleep(100 * time.Millisecond)
				if got, _, _ := m.Service(t.Context(), "", "web"); got.Instances[1].Status() != catalog.Critical {
					t.Error("the mirror holds back a failure of its node that it has learned while connected")
				}
			})
		})
	}
}
