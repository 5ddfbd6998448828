package drainops_test

import (
	"cmp"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
	"consul.internal/model/inquiry"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
)

// surroundings is what the only server of dc1 finds: the client agent c, and the datacenter dc2.
type surroundings struct {
	servertest.NoDatacenters
	status   gossip.Status // of c; the default is alive
	silent   bool          // c has no connection
	refusal  inquiry.Cause // what the connection of c gives instead of an answer
	answer   inquiry.Cause // why c does not confirm
	remote   error         // the reply of dc2; without one, dc2 is unknown
	lagging  bool          // dc2 answers, but its server does not confirm
	old      bool          // the lagging dc2 runs an unsupported release
	departed bool          // gossip lists the server of dc2 as left
	partial  bool
	branch   string
	terms    arrival.Terms
}

func (s surroundings) Roster() roster.List {
	list := roster.List{Known: []string{"dc1"}, Partial: s.partial}
	if s.remote != nil || s.lagging {
		list.Known = append(list.Known, "dc2")
	}
	return list
}

func (s surroundings) Call(_ context.Context, _ string, _, out any) error {
	if reply, isInquiry := out.(*rpc.InquiryReply); isInquiry && s.lagging {
		*reply = rpc.InquiryReply{
			Exact: !s.old, Members: 1, Servers: []string{"t"}, Roster: []string{"t"}, Gaps: inquiry.Gaps{"t": inquiry.Late},
			Tally: rpc.Tally{Arrival: make([]arrival.Tally, 1)},
		}
	}
	return s.remote
}

func (s surroundings) members(wan bool) []catalog.Member {
	switch {
	case !wan:
		tags := map[string]string{"build": "1.21.0+0.8.0"}
		return []catalog.Member{{Name: "c", Status: int(cmp.Or(s.status, gossip.StatusAlive)), Tags: tags}}
	case s.departed:
		return []catalog.Member{{Name: "s.dc2", Status: int(gossip.StatusLeft), Tags: map[string]string{"dc": "dc2"}}}
	}
	return nil
}

func (s surroundings) ask(_ context.Context, _ rpc.Question, to rpc.Audience, got func(string, rpc.Answer)) error {
	if !s.silent && to.Has("c", false) {
		got("c", rpc.Answer{NodeID: "c-id", Cause: s.refusal, Arrival: []arrival.Answer{{Cause: s.answer}}})
	}
	return nil
}

func (s surroundings) wait(t *testing.T) *arrival.Report {
	sv, _ := servertest.OpenAs(t, true, time.Second, func(c *backend.Config, d *server.Deps) {
		c.Node, d.Members, d.AskClients, d.Datacenters, d.Remote = "s", s.members, s.ask, s, s
		d.FindMoves = func(context.Context, *arrival.Change) arrival.Moves { return arrival.Moves{} }
		if s.branch != "" {
			c.Branches = func() map[string]bool { return map[string]bool{s.branch: true} }
		}
	})
	servertest.PlaceInZones(t, sv, "web", "a", "b")
	d := servertest.Do(t, sv, rpc.DrainStart, &rpc.DrainRequest{Order: catalog.DrainOrder{Zone: "b", For: time.Hour}}).Drain
	return servertest.Do(t, sv, rpc.DrainArrival, &rpc.DrainArrivalRequest{ID: d.ID, Terms: s.terms})
}

func TestCausesOfGaps(t *testing.T) {
	const degraded, unknown = arrival.Degraded, arrival.Unknown
	missing := arrival.Terms{Missing: []arrival.Missing{{Datacenter: "dc1", Node: "gone"}}}
	namesake := arrival.Terms{Missing: []arrival.Missing{{Datacenter: "dc1", Node: "c", Agent: inquiry.Agent{ID: "earlier"}}}}
	for cause, c := range map[inquiry.Cause]struct {
		surroundings
		want arrival.State
	}{
		inquiry.Disconnected:  {surroundings{silent: true}, degraded},
		inquiry.Late:          {surroundings{refusal: inquiry.Late}, degraded},
		inquiry.Starting:      {surroundings{refusal: inquiry.Starting}, degraded},
		inquiry.NoRight:       {surroundings{refusal: inquiry.NoRight}, degraded},
		inquiry.Failed:        {surroundings{silent: true, status: gossip.StatusFailed}, unknown},
		inquiry.OldAgent:      {surroundings{refusal: inquiry.OldAgent}, unknown},
		inquiry.Vanished:      {surroundings{terms: missing}, unknown},
		inquiry.Replaced:      {surroundings{terms: namesake}, unknown},
		inquiry.Silent:        {surroundings{remote: fault.NoRoute}, unknown},
		inquiry.OldDatacenter: {surroundings{remote: fault.NotFound}, unknown},
		inquiry.Refuses:       {surroundings{remote: fault.Denied}, unknown},
		inquiry.RateLimited:   {surroundings{remote: fault.RateLimited}, unknown},
		inquiry.Erred:         {surroundings{remote: fault.Invalid}, unknown},
		inquiry.FromBranch:    {surroundings{remote: fault.NoRoute, branch: "dc1"}, unknown},
		inquiry.Unlisted:      {surroundings{partial: true}, unknown},
		inquiry.ServersLeft:   {surroundings{departed: true}, unknown},
		arrival.Behind:        {surroundings{answer: arrival.Behind}, degraded},
		arrival.NoTarget:      {surroundings{answer: arrival.NoTarget}, degraded},
		arrival.QueryBehind:   {surroundings{answer: arrival.QueryBehind}, degraded},
		arrival.ProxyBehind:   {surroundings{answer: arrival.ProxyBehind}, degraded},
		arrival.Unsaved:       {surroundings{answer: arrival.Unsaved}, degraded},
	} {
		t.Run(string(cause), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if r := c.wait(t); len(r.Gaps) != 1 || r.Gaps[0].Cause != cause || r.State != c.want {
					t.Errorf("got %+v, want one gap with this cause and the state %s", r, c.want)
				}
			})
		})
	}
}

func TestOnlyBranchCanBeIgnored(t *testing.T) {
	for branch, want := range map[string]arrival.State{"dc2": arrival.Arrived, "dc3": arrival.Unknown} {
		synctest.Test(t, func(t *testing.T) {
			r := surroundings{remote: fault.NoRoute, branch: branch, terms: arrival.Terms{Ignore: inquiry.Ignore{"DC?"}}}.wait(t)
			if r.State != want || len(r.Ignored)+len(r.Gaps) != 1 || r.Confirmed != 2 {
				t.Errorf("with the branch %s: got %+v, want %s", branch, r, want)
			}
		})
	}
}

func TestIgnoredBranchWithLaggingServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := surroundings{lagging: true, branch: "dc2", terms: arrival.Terms{Ignore: inquiry.Ignore{"dc2"}}}.wait(t)
		if r.State != arrival.Arrived || r.Confirmed != 2 || len(r.Ignored) != 1 || r.Ignored[0].Cause != arrival.ServerMissing {
			t.Errorf("got %+v, want 2 confirmations, and dc2 ignored with the cause %s", r, arrival.ServerMissing)
		}
	})
}

func TestUnsupportedDatacenterIsAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if r := (surroundings{lagging: true, old: true}).wait(t); len(r.Gaps) != 1 || r.Gaps[0].Cause != inquiry.OldDatacenter {
			t.Errorf("got %+v, want one gap with the cause %s", r, inquiry.OldDatacenter)
		}
	})
}
