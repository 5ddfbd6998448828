package server_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/intention"
	"consul.internal/model/kv"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
)

func openLimited(t *testing.T, change func(*backend.Config, *server.Deps)) (s site) {
	s.Server, s.st = openAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
		c.MaxObjects = 2
		change(c, d)
	})
	return s
}

func wantFull[Req, Resp any](t *testing.T, s rpc.Caller, op rpc.Method[Req, Resp], in *Req) {
	t.Helper()
	if _, err := rpc.Call(t.Context(), s, op, in); !errors.Is(err, fault.Invalid) || !strings.Contains(err.Error(), "the limit is 2") {
		t.Errorf("%s above the limit: %v", op.Name, err)
	}
}

func TestLimitOnQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openLimited(t, func(*backend.Config, *server.Deps) {})
		request := func(op rpc.QueryOp, id, session string) *rpc.QueryApplyRequest {
			return &rpc.QueryApplyRequest{Op: op, Query: &query.Query{ID: id, Session: session, Service: query.Service{Service: "web"}}}
		}
		do(t, s, rpc.CatalogRegister, register("web", 80))
		session := do(t, s, rpc.SessionCreate, &rpc.SessionCreateRequest{Session: kv.Session{Node: "n1"}}).ID
		do(t, s, rpc.QueryApply, request(rpc.QueryCreate, "", session))
		id := do(t, s, rpc.QueryApply, request(rpc.QueryCreate, "", "")).ID
		wantFull(t, s, rpc.QueryApply, request(rpc.QueryCreate, "", ""))
		do(t, s, rpc.QueryApply, request(rpc.QueryUpdate, id, ""))
		do(t, s, rpc.SessionDestroy, &rpc.SessionRequest{ID: session})
		do(t, s, rpc.QueryApply, request(rpc.QueryCreate, "", ""))

		restored := request(rpc.QueryUpdate, n1ID, "")
		restored.Restore = true
		do(t, s, rpc.QueryApply, restored)
		s.restore(t, s.save(t))
		if n := s.st.State().Queries().Count(); n != 3 {
			t.Errorf("%d queries after a restore, want 3", n)
		}
	})
}

func TestLimitOnConfigEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openLimited(t, func(*backend.Config, *server.Deps) {})
		secondary := openLimited(t, func(c *backend.Config, d *server.Deps) { c.Datacenter, c.PrimaryDatacenter, d.Remote = "dc2", "dc1", s })
		runDuties(t, secondary.Replicator.Replicate)
		put := func(name string) *rpc.ConfigApplyRequest {
			return &rpc.ConfigApplyRequest{Put: confEntry("service-defaults", name)}
		}
		allow := func(from, to string) *rpc.IntentionApplyRequest {
			return &rpc.IntentionApplyRequest{Op: intention.Create,
				Intention: intention.Intention{SourceName: from, DestinationName: to, Action: intention.Allow}}
		}
		do(t, s, rpc.ConfigApply, put("a"))
		do(t, s, rpc.IntentionApply, allow("a", "b"))
		wantFull(t, s, rpc.ConfigApply, put("c"))
		wantFull(t, s, rpc.IntentionApply, allow("a", "c"))
		do(t, s, rpc.IntentionApply, allow("c", "b"))
		do(t, s, rpc.ConfigApply, put("a"))
		do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Kind: "service-defaults", Name: "a"})
		do(t, s, rpc.ConfigApply, put("c"))

		restored := put("d")
		restored.Restore = true
		do(t, s, rpc.ConfigApply, restored)
		s.restore(t, s.save(t))
		time.Sleep(5 * time.Second)
		if own, copied := s.st.State().ConfigEntries().Count(), secondary.st.State().ConfigEntries().Count(); own != 3 || copied != 3 {
			t.Errorf("%d entries after a restore and %d copies, want 3", own, copied)
		}
	})
}
