package leader_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/server/leader"
	"consul.internal/test/stubs"
)

func TestFormerServer(t *testing.T) {
	named := func(name string, status leader.Status, server bool) leader.Member {
		m := client("s", status)
		if m.Name = name; server {
			m.Server = &leader.ServerInfo{Port: 8300}
		}
		return m
	}
	clone := named("t", leader.Alive, false)
	clone.Address = "10.0.0.2"
	for name, tc := range map[string]struct {
		members   []leader.Member
		answersAt int // it answers once, after so many seconds
		removedAt int // 0 means never
	}{
		"alive as a client":        {members: []leader.Member{named("s", leader.Alive, false)}, removedAt: 11},
		"has left as a client":     {members: []leader.Member{named("s", leader.Left, false)}, removedAt: 11},
		"answers once":             {members: []leader.Member{named("s", leader.Alive, false)}, answersAt: 8, removedAt: 19},
		"renamed to a client":      {members: []leader.Member{named("s", leader.Failed, true), named("t", leader.Alive, false)}, removedAt: 11},
		"has failed as a client":   {members: []leader.Member{named("s", leader.Failed, false)}},
		"has failed as a server":   {members: []leader.Member{named("s", leader.Failed, true)}},
		"reboots beside a clone":   {members: []leader.Member{named("s", leader.Failed, true), clone}},
		"was once a client":        {members: []leader.Member{named("s", leader.Failed, true), named("t", leader.Left, false)}},
		"is alive as a server too": {members: []leader.Member{named("s", leader.Alive, true), named("t", leader.Alive, false)}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				w.inRaft = []string{"id-me", "id-s"}
				r := stubs.Reconciler(&leader.Reconciler{
					Caller: w, Cluster: w, Self: "id-me", PoolStarted: time.Now(), Log: zap.NewNop(),
					Members: func() []leader.Member { return slices.Clone(tc.members) },
				})
				removedAt := 0
				for second := 1; second < 60 && removedAt == 0; second++ {
					w.answering = second == tc.answersAt
					next := time.After(time.Second)
					if err := r.Reconcile(t.Context()); err != nil {
						t.Fatal(err)
					}
					if strings.Contains(w.takeTrace(), "raft silent id-s") {
						removedAt = second
					}
					<-next
				}
				if removedAt != tc.removedAt {
					t.Errorf("the server was removed in second %d, want %d", removedAt, tc.removedAt)
				}
			})
		})
	}
}

func TestServiceOfFormerServer(t *testing.T) {
	for name, tc := range map[string]struct {
		inRaft  []string
		service *catalog.Service
		stays   bool
	}{
		"not in raft":           {service: leader.OwnService(&leader.ServerInfo{Port: 8300})},
		"still in raft":         {service: leader.OwnService(&leader.ServerInfo{Port: 8300}), inRaft: []string{"id-s"}, stays: true},
		"an operator's service": {service: &catalog.Service{ID: catalog.ServiceConsul, Name: catalog.ServiceConsul}, stays: true},
	} {
		w := newWorld()
		w.inRaft, w.nodes["s"], w.consul["s"] = tc.inRaft, &catalog.Node{ID: "id-s", Name: "s", Address: "10.0.0.1"}, tc.service
		r := stubs.Reconciler(&leader.Reconciler{
			Caller: w, Cluster: w, Self: "id-me", Log: zap.NewNop(),
			Members: func() []leader.Member { return []leader.Member{client("s", leader.Alive)} },
		})
		if err := r.Reconcile(t.Context()); err != nil || (w.consul["s"] != nil) != tc.stays || w.nodes["s"] == nil {
			t.Errorf("%s: Reconcile returns %v and does %q; the node must stay, and its service must stay: %t", name, err, w.takeTrace(), tc.stays)
		}
	}
}
