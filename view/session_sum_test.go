package view_test

import (
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// TestMirrorResumesService checks that a restarted server, which does not know what has
// changed before its start, sends a service again only if the agent's copy differs.
func TestMirrorResumesService(t *testing.T) {
	web := func(name string, node, service uint64, checks ...uint64) changefeed.Change {
		c := set(name, "w", "web", "")
		c.Instance.Node.ModifyIndex, c.Instance.Service.ModifyIndex = node, service
		for _, index := range checks {
			c.Instance.Checks = append(c.Instance.Checks, &catalog.Check{CheckID: "c", ModifyIndex: index})
		}
		return c
	}
	rules := func(subset string) changefeed.Change {
		return changefeed.Change{Op: changefeed.ResolverSet, Resolver: &catalog.Resolver{Service: "web", DefaultSubset: subset}}
	}
	type changes = []changefeed.Change
	a, b := web("a", 1, 2, 3), web("b", 1, 2, 3)
	maintained := web("a", 1, 2, 3)
	maintained.Instance.DestinationInMaintenance = true
	for name, tt := range map[string]struct {
		before, after   changes
		restored, whole bool
	}{
		"unchanged":        {before: changes{a, b}, after: changes{a, b}},
		"other rules":      {before: changes{a, rules("v1")}, after: changes{a, rules("v2")}},
		"rules removed":    {before: changes{a, rules("v1")}, after: changes{a}, whole: true},
		"node changed":     {before: changes{a}, after: changes{web("a", 7, 2, 3)}, whole: true},
		"service changed":  {before: changes{a}, after: changes{web("a", 1, 7, 3)}, whole: true},
		"check changed":    {before: changes{a}, after: changes{web("a", 1, 2, 7)}, whole: true},
		"maintenance":      {before: changes{a}, after: changes{maintained}, whole: true},
		"check removed":    {before: changes{a}, after: changes{web("a", 1, 2)}, whole: true},
		"instance removed": {before: changes{a, b}, after: changes{a}, whole: true},
		"other instance":   {before: changes{a}, after: changes{b}, whole: true},
		"other epoch":      {before: changes{a}, after: changes{a}, restored: true, whole: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s, restarted := newServer(), newServer()
				s.apply(5, tt.before...)
				if tt.restored {
					restarted.epoch++
				}
				restarted.apply(9, tt.after...)
				net := newNetwork(s)
				m := newMirror(t, net)
				say(m, t, "web")
				var whole atomic.Bool
				net.count(func() {
					net.servers = []*server{restarted}
					net.edit = func(e *view.Event) bool {
						if e.Subject == svc("web") && e.Reset {
							whole.Store(true)
						}
						return true
					}
				})
				net.drop()
				<-time.After(5 * time.Second)
				if whole.Load() != tt.whole {
					t.Errorf("the whole service was sent: %v", whole.Load())
				}
				got, st, err := m.Service(t.Context(), "", "web")
				is := restarted.dir.Service("web")
				if err != nil || st.Stale || !reflect.DeepEqual(got.Instances, is.Instances) || got.Rules.Default() != is.Rules.Default() {
					t.Errorf("the mirror has %+v, %+v, %v; want %+v", got, st, err, is)
				}
			})
		})
	}
}
