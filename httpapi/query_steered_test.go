package httpapi

import (
	"context"
	"encoding/json"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/steer"
)

func TestQueryIsDrawnAtTheAgent(t *testing.T) {
	at := func(node, zone string, weight int) *catalog.Instance {
		return &catalog.Instance{
			Node:    &catalog.Node{Name: node, Locality: &catalog.Locality{Zone: zone}},
			Service: &catalog.Service{Weights: catalog.Weights{Passing: weight, Warning: 1}},
		}
	}
	all := []*catalog.Instance{at("far", "b", 1), at("idle", "a", 0), at("near", "a", 1)}
	s := newTestServer(t, &fakeCaller{answer: func(_ context.Context, _ string, in, out any) error {
		reply := out.(*rpc.QueryExecuteReply)
		if reply.Instances = all; in.(*rpc.QueryExecuteRequest).Steers {
			reply.Candidates = &steer.Candidates{
				Policy: &catalog.Policy{Weighted: true, Prefer: catalog.PreferZone}, Sites: []steer.Site{{Datacenter: "dc1", Instances: all}},
			}
		}
		return nil
	}}, nil)
	s.deps.Place = steer.Client{Datacenter: "dc1", Locality: catalog.Locality{Zone: "a"}}
	for params, want := range map[string]string{"": "dc1 near idle", "?limit=1": "dc1 near"} {
		var reply struct {
			Datacenter string
			Nodes      []*catalog.Instance
		}
		err := json.Unmarshal([]byte(text(t, do(s, "GET", "/v1/query/q/execute"+params, ""))), &reply)
		got := reply.Datacenter
		for _, i := range reply.Nodes {
			got += " " + i.Node.Name
		}
		if err != nil || got != want {
			t.Errorf("%q: %q, want %q: %v", params, got, want, err)
		}
	}
}
