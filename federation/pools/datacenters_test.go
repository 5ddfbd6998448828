package pools

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/roster"
	"consul.internal/rpc"
)

// listRouter is a server that replies with a list, or stays silent if it has none.
type listRouter struct {
	fakeRouter
	reply *rpc.DatacentersReply
}

func (r *listRouter) Call(ctx context.Context, _ string, _, out any) error {
	if r.reply == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	*out.(*rpc.DatacentersReply) = *r.reply
	return nil
}

func clientOf(t *testing.T, server *listRouter) *Pools {
	p := New(config("c", "id", "10.0.0.9", false), deps(t))
	p.Use(server, &fakeViews{mirrored: []string{"dc2"}})
	return p
}

func wantVerdicts(t *testing.T, p *Pools, want map[string]roster.Verdict) {
	t.Helper()
	for dc, verdict := range want {
		if got, err := p.Decide(t.Context(), dc); got != verdict || err != nil {
			t.Errorf("Decide(%s) = %d, %v with the list %+v; want %d", dc, got, err, p.Roster(), verdict)
		}
	}
}

func TestEnrolledSiteIsMissing(t *testing.T) {
	d := deps(t)
	d.Sites = func() []string { return []string{"dc1", "dc2", "shop"} }
	server := New(config("s1", nodeID(1), "10.0.0.1", true), d)
	server.saved = []string{"dc2"}
	reply := rpc.NewDatacentersReply(server.Roster())
	for _, p := range []*Pools{server, clientOf(t, &listRouter{reply: reply})} {
		wantVerdicts(t, p, map[string]roster.Verdict{"dc2": roster.Exists, "shop": roster.Missing, "shpo": roster.Absent})
	}
	if !reply.Joining {
		t.Error("the reply does not say that its list is incomplete")
	}
	if got := server.Problems(); len(got) != 1 || got[0].Datacenter != "shop" {
		t.Errorf("Problems() = %v, want one for shop", got)
	}
}

func TestServerIsJoining(t *testing.T) {
	p := clientOf(t, &listRouter{reply: &rpc.DatacentersReply{Datacenters: []string{"dc1"}, Joining: true}})
	wantVerdicts(t, p, map[string]roster.Verdict{"shop": roster.Unknown})
}

func TestSavedDatacentersAreNoCompleteList(t *testing.T) {
	want := roster.List{Known: []string{"dc1", "dc2"}, Partial: true}
	if got := clientOf(t, new(listRouter)).Roster(); !got.Equal(want) {
		t.Errorf("before the first reply, Roster() = %+v, want %+v", got, want)
	}
}

// TestRemovalOutdatesList removes a site within the second in which a client agent trusts its list.
func TestRemovalOutdatesList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, missing := range map[roster.Verdict][]string{roster.Missing: {"dc2"}, roster.Absent: nil} {
			server := &listRouter{reply: &rpc.DatacentersReply{Datacenters: []string{"dc1", "dc2"}}}
			p := clientOf(t, server)
			p.RefreshDatacenters(t.Context())
			server.reply = rpc.NewDatacentersReply(roster.List{Known: []string{"dc1"}, Missing: missing})
			p.DatacenterRemoved("dc2")
			wantVerdicts(t, p, map[string]roster.Verdict{"dc2": want})
		}
	})
}

func TestRefreshEndsWithQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for left, want := range map[time.Duration]time.Duration{0: 0, time.Millisecond: time.Millisecond, time.Second: datacentersQuick} {
			ctx, cancel := context.WithTimeout(t.Context(), left)
			began := time.Now()
			clientOf(t, new(listRouter)).CurrentRoster(func() bool { return true })(ctx)
			cancel()
			if took := time.Since(began); took != want {
				t.Errorf("with %v left, the query waits %v for a silent server, want %v", left, took, want)
			}
		}
	})
}
