package leader_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/server/leader"
)

// mark writes a check of the node n1.
func (k *fixture) mark(id string, status catalog.Status, grace bool) {
	k.t.Helper()
	reg := &catalog.Registration{
		Node: &catalog.Node{Name: "n1"}, SkipNodeUpdate: true, Service: &catalog.Service{ID: "web", Name: "web"},
		Checks: []*catalog.Check{{CheckID: id, Name: id, Status: status}},
	}
	if id != catalog.SerfHealth {
		reg.Checks[0].ServiceID = "web"
	}
	if grace {
		reg.Grace = []string{id}
	}
	if _, err := k.Register(k.t.Context(), reg); err != nil {
		k.t.Fatal(err)
	}
}

func (k *fixture) write(_ uint64, err error) {
	k.t.Helper()
	if err != nil {
		k.t.Fatal(err)
	}
}

// TestGrace checks when a session ends that depends on its node and on a check "port".
func TestGrace(t *testing.T) {
	const never = time.Hour
	silent := func(k *fixture) { k.mark(catalog.SerfHealth, catalog.Critical, true) }
	for name, tt := range map[string]struct {
		do    func(*fixture)
		lasts time.Duration // after do
	}{
		"the node stays silent": {silent, 10 * time.Second},
		"the node returns": {func(k *fixture) {
			silent(k)
			time.Sleep(9 * time.Second)
			k.mark(catalog.SerfHealth, catalog.Passing, false)
		}, never},
		"the node returns and fails again": {func(k *fixture) {
			silent(k)
			time.Sleep(9 * time.Second)
			k.mark(catalog.SerfHealth, catalog.Passing, false)
			silent(k)
		}, 10 * time.Second},
		"the silent node leaves": {func(k *fixture) {
			silent(k)
			k.write(k.Deregister(k.t.Context(), &catalog.Deregistration{Node: "n1"}))
		}, 0},
		"another check of the silent node fails": {func(k *fixture) {
			silent(k)
			k.mark("port", catalog.Critical, false)
		}, 0},
		"the node fails without grace": {func(k *fixture) { k.mark(catalog.SerfHealth, catalog.Critical, false) }, 0},
		"a check has not run yet, and its service gets a tag": {func(k *fixture) {
			k.mark("port", catalog.Critical, true)
			k.write(k.Register(k.t.Context(), &catalog.Registration{
				Node: &catalog.Node{Name: "n1"}, SkipNodeUpdate: true, Service: &catalog.Service{ID: "web", Name: "web", Tags: []string{"new"}},
			}))
		}, never},
		"the first run fails with the same output": {func(k *fixture) {
			k.mark("port", catalog.Critical, true)
			k.mark("port", catalog.Critical, false)
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				k := newKeeper(t)
				defer k.close()
				ctx, cancel := context.WithCancel(t.Context())
				done := make(chan struct{})
				go func() {
					defer close(done)
					(&leader.Grace{Store: k.Store, Period: 10 * time.Second, Log: zap.NewNop()}).Run(ctx)
				}()
				defer func() { cancel(); <-done }()
				k.mark(catalog.SerfHealth, catalog.Passing, false)
				k.mark("port", catalog.Passing, false)
				k.create(kv.Session{ID: "holder", NodeChecks: []string{catalog.SerfHealth}, ServiceChecks: []kv.ServiceCheck{{ID: "port"}}})
				k.create(kv.Session{ID: "rival"}) // depends on no check
				k.change(kv.KeyOp{Verb: kv.Lock, Key: "lock", Session: "holder"})
				tt.do(k)
				if tt.lasts > 0 {
					time.Sleep(tt.lasts - time.Millisecond)
					if k.session("holder") == nil || k.change(kv.KeyOp{Verb: kv.Lock, Key: "lock", Session: "rival"}) {
						t.Fatal("the session lost its lock before its time")
					}
					time.Sleep(time.Second)
				}
				if ended := k.session("holder") == nil; ended != (tt.lasts != never) || (tt.lasts > 0 && k.session("rival") == nil) {
					t.Errorf("holder %v, rival %v", k.session("holder"), k.session("rival"))
				}
			})
		})
	}
}
