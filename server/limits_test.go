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
	"consul.internal/test/servertest"
)

func openLimited(t *testing.T, change func(*backend.Config, *server.Deps)) (s servertest.Site) {
	s.Server, s.St = servertest.OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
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
		servertest.Do(t, s, rpc.CatalogRegister, servertest.Register("web", 80))
		session := servertest.Do(t, s, rpc.SessionCreate, &rpc.SessionCreateRequest{Session: kv.Session{Node: "n1"}}).ID
		servertest.Do(t, s, rpc.QueryApply, request(rpc.QueryCreate, "", session))
		id := servertest.Do(t, s, rpc.QueryApply, request(rpc.QueryCreate, "", "")).ID
		wantFull(t, s, rpc.QueryApply, request(rpc.QueryCreate, "", ""))
		servertest.Do(t, s, rpc.QueryApply, request(rpc.QueryUpdate, id, ""))
		servertest.Do(t, s, rpc.SessionDestroy, &rpc.SessionRequest{ID: session})
		servertest.Do(t, s, rpc.QueryApply, request(rpc.QueryCreate, "", ""))

		restored := request(rpc.QueryUpdate, servertest.N1ID, "")
		restored.Restore = true
		servertest.Do(t, s, rpc.QueryApply, restored)
		s.Restore(t, s.Save(t))
		if n := s.St.State().Queries().Count(); n != 3 {
			t.Errorf("%d queries after a restore, want 3", n)
		}
	})
}

func TestLimitOnConfigEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openLimited(t, func(*backend.Config, *server.Deps) {})
		secondary := openLimited(t, func(c *backend.Config, d *server.Deps) { c.Datacenter, c.PrimaryDatacenter, d.Remote = "dc2", "dc1", s })
		servertest.Background(t, secondary.Replicator.Replicate)
		put := func(name string) *rpc.ConfigApplyRequest {
			return &rpc.ConfigApplyRequest{Put: confEntry("service-defaults", name)}
		}
		allow := func(from, to string) *rpc.IntentionApplyRequest {
			return &rpc.IntentionApplyRequest{Op: intention.Create,
				Intention: intention.Intention{SourceName: from, DestinationName: to, Action: intention.Allow}}
		}
		servertest.Do(t, s, rpc.ConfigApply, put("a"))
		servertest.Do(t, s, rpc.IntentionApply, allow("a", "b"))
		wantFull(t, s, rpc.ConfigApply, put("c"))
		wantFull(t, s, rpc.IntentionApply, allow("a", "c"))
		servertest.Do(t, s, rpc.IntentionApply, allow("c", "b"))
		servertest.Do(t, s, rpc.ConfigApply, put("a"))
		servertest.Do(t, s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Kind: "service-defaults", Name: "a"})
		servertest.Do(t, s, rpc.ConfigApply, put("c"))

		restored := put("d")
		restored.Restore = true
		servertest.Do(t, s, rpc.ConfigApply, restored)
		s.Restore(t, s.Save(t))
		time.Sleep(5 * time.Second)
		if own, copied := s.St.State().ConfigEntries().Count(), secondary.St.State().ConfigEntries().Count(); own != 3 || copied != 3 {
			t.Errorf("%d entries after a restore and %d copies, want 3", own, copied)
		}
	})
}
