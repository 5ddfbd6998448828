package lookupops_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/inquiry"
	"consul.internal/model/lookups"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/test/servertest"
	"consul.internal/view"
)

// federation is the other datacenters. Their agents answer with tally.
type federation struct {
	servertest.NoDatacenters
	list  roster.List
	tally lookups.Tally
	old   bool // the leader runs an unsupported release
}

func (f federation) Roster() roster.List { return f.list }

func (f federation) Call(_ context.Context, _ string, _, out any) error {
	if reply, isAsk := out.(*rpc.LookupsAskReply); isAsk {
		reply.Tally, reply.Exact = f.tally, !f.old
	}
	return nil
}

func TestReportNamesWhatItCannotSee(t *testing.T) {
	both := []string{"dc1", "dc2"}
	for name, tt := range map[string]struct {
		others   federation
		followed bool
		want     []inquiry.Cause
	}{
		"a complete answer":      {others: federation{list: roster.List{Known: both}}},
		"an incomplete roster":   {others: federation{list: roster.List{Known: both, Partial: true}}, want: []inquiry.Cause{inquiry.Unlisted}},
		"rows that did not fit":  {others: federation{list: roster.List{Known: both}, tally: lookups.Tally{Cut: true}}, want: []inquiry.Cause{lookups.Cut}},
		"an unsupported release": {others: federation{list: roster.List{Known: both}, old: true}, want: []inquiry.Cause{inquiry.OldDatacenter}},
		"a followed cluster": {
			others: federation{list: roster.List{Known: both}}, followed: true,
			want: []inquiry.Cause{lookups.Followed},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := servertest.OpenWith(t, func(d *server.Deps) {
					d.Datacenters, d.Remote = tt.others, tt.others
					if tt.followed {
						d.FollowedFeed = func(string) *view.Feed { return d.Feed }
					}
					d.Answer = func(context.Context, rpc.Question) rpc.Answer { return rpc.Answer{Lookups: new(lookups.Answer)} }
				})
				servertest.PlaceInZones(t, s, "db", "a")
				r := servertest.Do(t, s, rpc.LookupsReport, &rpc.LookupsRequest{Request: lookups.Request{Names: []string{"db"}, Since: time.Hour}})
				var got []inquiry.Cause
				for _, g := range r.Unknown {
					got = append(got, g.Cause)
				}
				if !slices.Equal(got, tt.want) {
					t.Errorf("got the gaps %+v, want the causes %v", r.Unknown, tt.want)
				}
			})
		})
	}
}
