package guard

import (
	"context"
	"fmt"
	"testing"

	"consul.internal/agent/tokens"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// withZone is an rpc.Caller that lists one DNS zone, or fails to.
type withZone struct {
	rulesOf
	name string
	err  error
}

func (w withZone) Call(ctx context.Context, method string, in, out any) error {
	list, ok := out.(*rpc.ZoneListReply)
	if !ok {
		return w.rulesOf.Call(ctx, method, in, out)
	}
	list.Zones = []dnszone.Info{{Head: dnszone.Head{Name: w.name}}}
	return w.err
}

func TestReviewOfZones(t *testing.T) {
	const lacking = "[dns_zone:read on all names]"
	rules := rulesOf{"dns": `service_prefix "" { policy = "read" }
		node_prefix "" { policy = "read" }
		dns_zone "a.example" { policy = "read" }`}
	for _, tt := range []struct {
		servers withZone
		want    string
	}{
		{withZone{rules, "a.example.", nil}, "[]"},
		{withZone{rules, "b.example.", nil}, lacking}, // the default policy allows it
		{withZone{rules, "", fault.Denied}, lacking},
		{withZone{rules, "", fault.NotFound}, "[]"},
	} {
		g, _ := open(t, map[tokens.Kind]string{tokens.DNS: "dns"}, rules, func(d *Deps) { d.Caller = tt.servers })
		if review, err := g.Review(t.Context()); err != nil || fmt.Sprint(review.Duties[1].Lacks) != tt.want {
			t.Errorf("servers %s, %v: Review = %+v, %v; want the second duty to lack %s",
				tt.servers.name, tt.servers.err, review, err, tt.want)
		}
	}
}
