package queryops_test

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/test/servertest"
	"consul.internal/view"
)

// datacenterPool lists datacenters: the own one, then the others by distance.
type datacenterPool struct {
	server.DatacenterPool
	datacenters []string
}

func (a datacenterPool) Roster() roster.List { return roster.List{Known: a.datacenters} }

func TestFailover(t *testing.T) {
	passing := []*catalog.Instance{remoteInstance("far", catalog.Passing)}
	for name, tt := range map[string]struct {
		service query.Service
		in      rpc.QueryExecuteRequest
		there   *fakeRemote
		memory  *fakeView

		want      string // datacenter and nodes
		failovers int
		asked     string // datacenters that were called
		stale     bool
	}{
		"no failover": {want: "dc1:"},
		"local first": {service: query.Service{Service: "web", Failover: query.Failover{NearestN: 1}}, want: "dc1:n1"},
		"the nearest": {service: query.Service{Failover: query.Failover{NearestN: 1}},
			there: &fakeRemote{answers: map[string][]*catalog.Instance{"dc2": passing}}, want: "dc2:far", failovers: 1, asked: "dc2"},
		"a list": {service: query.Service{Failover: query.Failover{Datacenters: []string{"dc3", "dc2"}}},
			there: &fakeRemote{answers: map[string][]*catalog.Instance{"dc2": passing}}, want: "dc2:far", failovers: 2, asked: "dc2 dc3"},
		"unknown ones": {service: query.Service{Failover: query.Failover{Datacenters: []string{"dc9", "dc2"}}},
			there: &fakeRemote{answers: map[string][]*catalog.Instance{"dc2": passing}}, want: "dc2:far", failovers: 1, asked: "dc2"},
		"nobody has any": {service: query.Service{Failover: query.Failover{NearestN: 5}}, want: "dc3:", failovers: 2, asked: "dc2 dc3"},
		"one is broken": {service: query.Service{Failover: query.Failover{NearestN: 5}},
			there: &fakeRemote{broken: map[string]bool{"dc2": true}, answers: map[string][]*catalog.Instance{"dc3": passing}},
			want:  "dc3:far", failovers: 2, asked: "dc2 dc3", stale: true},
		"all are broken": {service: query.Service{Failover: query.Failover{NearestN: 5}}, there: &fakeRemote{broken: map[string]bool{"dc2": true, "dc3": true}},
			want: "No path to datacenter dc2"},
		"a lost one is passed over": {service: query.Service{Failover: query.Failover{NearestN: 2}},
			there:  &fakeRemote{answers: map[string][]*catalog.Instance{"dc3": passing}},
			memory: &fakeView{services: map[string]*view.Service{"dc2": {Instances: passing}}, lost: "dc2"}, want: "dc3:far", failovers: 2, asked: "dc3"},
		"only a lost one has any": {service: query.Service{Failover: query.Failover{NearestN: 2}},
			memory: &fakeView{services: map[string]*view.Service{"dc2": {Instances: passing}}, lost: "dc2"}, want: "dc2:far",
			failovers: 1, asked: "dc3", stale: true},
		"broken, and still current in memory": {service: query.Service{Failover: query.Failover{NearestN: 1}},
			there:  &fakeRemote{broken: map[string]bool{"dc2": true}},
			memory: &fakeView{services: map[string]*view.Service{"dc2": {Instances: passing}}}, want: "dc2:far", failovers: 1, asked: "dc2"},
		"broken, but remembered": {service: query.Service{Failover: query.Failover{NearestN: 1}}, there: &fakeRemote{broken: map[string]bool{"dc2": true}},
			memory: &fakeView{services: map[string]*view.Service{"dc2": {Instances: passing}}, stale: true}, want: "dc2:far", failovers: 1, stale: true},
		"a lost one had none": {service: query.Service{Failover: query.Failover{Datacenters: []string{"dc2"}}},
			memory: &fakeView{lost: "dc2"}, want: "dc2:", failovers: 1, stale: true},
		"brief: out of memory": {service: query.Service{Failover: query.Failover{NearestN: 1}}, in: rpc.QueryExecuteRequest{Brief: true},
			memory: &fakeView{services: map[string]*view.Service{"dc2": {Instances: passing}}}, want: "dc2:far", failovers: 1},
		"brief: the query's own wishes": {service: query.Service{OnlyPassing: true, Failover: query.Failover{NearestN: 1}},
			in: rpc.QueryExecuteRequest{Brief: true},
			memory: &fakeView{services: map[string]*view.Service{"dc2": {Instances: []*catalog.Instance{remoteInstance("x",
				catalog.Warning), passing[0]}}}}, want: "dc2:far", failovers: 1},
		"brief: not there": {
			service: query.Service{Failover: query.Failover{NearestN: 1}},
			in:      rpc.QueryExecuteRequest{Brief: true}, memory: &fakeView{}, want: "dc2:", failovers: 1,
		},
		"brief: cut off": {service: query.Service{Failover: query.Failover{NearestN: 2}}, in: rpc.QueryExecuteRequest{Brief: true},
			memory: &fakeView{err: fault.Newf(fault.Unavailable, "cut off")}, want: "dc1: unknown dc2 dc3", failovers: 2, stale: true},
		"brief: memory does not know the datacenter": {service: query.Service{Failover: query.Failover{NearestN: 1}}, in: rpc.QueryExecuteRequest{Brief: true},
			memory: &fakeView{err: fault.Newf(fault.NotFound, "no such datacenter")},
			there:  &fakeRemote{answers: map[string][]*catalog.Instance{"dc2": passing}}, want: "dc2:far", failovers: 1, asked: "dc2"},
		"mesh instances are asked for": {service: query.Service{Connect: true, Failover: query.Failover{NearestN: 1}}, in: rpc.QueryExecuteRequest{Brief: true},
			memory: &fakeView{services: map[string]*view.Service{"dc2": {Instances: passing}}}, want: "dc2:", failovers: 1, asked: "dc2"},
	} {
		t.Run(name, func(t *testing.T) {
			tt.there = cmp.Or(tt.there, new(fakeRemote))
			s := servertest.OpenWith(t, func(d *server.Deps) {
				d.Remote, d.Datacenters = tt.there, datacenterPool{datacenters: []string{"dc1", "dc2", "dc3"}}
				if tt.memory != nil {
					d.Names = tt.memory
				}
			})
			serve(t, s, "n1", "10.0.0.1", catalog.Passing)
			if tt.service.Service == "" {
				tt.service.Service = "remote"
			}
			create(t, s, &query.Query{Name: "q", Service: tt.service, DNS: query.DNS{TTL: "9s"}})
			tt.in.Query, tt.in.Token = "q", "secret"
			out, err := rpc.Call(t.Context(), s, rpc.QueryExecute, &tt.in)
			if err != nil {
				if text, _, _ := strings.Cut(err.Error(), ":"); text != tt.want {
					t.Errorf("%v, want %q", err, tt.want)
				}
				return
			}
			got := out.Datacenter + ":" + nodeNames(out.Instances)
			if len(out.Unknown) > 0 {
				got += " unknown " + strings.Join(out.Unknown, " ")
			}
			if got != tt.want || out.Failovers != tt.failovers || out.Stale != tt.stale || (out.Consistency == rpc.Stale) != tt.stale ||
				out.DNS.TTL != "9s" || out.Service != tt.service.Service {
				t.Errorf("%q with %+v, want %q after %d", got, out, tt.want, tt.failovers)
			}
			if asked := strings.Join(tt.there.asked, " "); asked != tt.asked {
				t.Errorf("called %q, want %q", asked, tt.asked)
			}
			if last := tt.there.last; last != nil && (last.Token != "secret" || last.Query.Name != "q") {
				t.Errorf("the call was %+v", last)
			}
		})
	}
}

// TestFailoverFrozen checks that a datacenter that does not answer leaves time for the reply.
func TestFailoverFrozen(t *testing.T) {
	there := &fakeRemote{frozen: map[string]bool{"dc2": true}, answers: map[string][]*catalog.Instance{"dc3": {remoteInstance("far", catalog.Passing)}}}
	s := servertest.OpenWith(t, func(d *server.Deps) {
		d.Remote, d.Datacenters = there, datacenterPool{datacenters: []string{"dc1", "dc2", "dc3"}}
	})
	create(t, s, &query.Query{Name: "q", Service: query.Service{Service: "remote", Failover: query.Failover{NearestN: 2}}})
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	out, err := rpc.Call(ctx, s, rpc.QueryExecute, &rpc.QueryExecuteRequest{Query: "q"})
	if err != nil || out.Datacenter != "dc3" || nodeNames(out.Instances) != "far" || ctx.Err() != nil {
		t.Errorf("QueryExecute = %+v, %v (context: %v); want the node far from dc3 before the deadline", out, err, ctx.Err())
	}
	if !slices.Equal(there.asked, []string{"dc2", "dc3"}) {
		t.Errorf("asked %v", there.asked)
	}
}
