package httpapi

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// drainServers answers for dc1, for "followed", for "silent", and for "headless" without a leader.
func drainServers(ctx context.Context, method string, in, out any) error {
	switch dc := rpc.DatacenterOf(in); {
	case dc == "silent":
		<-ctx.Done()
		return fault.With(fault.Unavailable, ctx.Err())
	case dc == "headless":
		return fault.NoLeader
	case dc == "followed" && method != rpc.StatusLeader.Name:
		return fault.Conflict
	}
	switch out := out.(type) {
	case *rpc.DatacentersReply:
		out.Datacenters = []string{"dc1", "followed", "silent", "headless"}
	case *rpc.DrainPreviewReply:
		out.Warnings.Addf("careful")
	case *rpc.DrainReply:
		if in, starts := in.(*rpc.DrainRequest); starts {
			out.Drain = in.Order.At(time.Unix(0, 0))
			out.Warnings.Addf("careful")
		}
	}
	return nil
}

func TestDrainRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller := &fakeCaller{answer: drainServers}
		s := newTestServer(t, caller, nil)
		const zone = `{"Zone":"b","For":"2h"}`
		for _, tt := range []struct {
			request, body string
			status        int
			want          string
		}{
			{"PUT /v1/drain", zone, 200, `"Zone":"b","Since":"1970-01-01T00:00:00Z","Until":"1970-01-01T02:00:00Z"`},
			{"PUT /v1/drain?dry-run", zone, 200, `"Services":[]`},
			{"PUT /v1/drain", `{"Zone":"b","For":"2h","DryRun":true}`, 200, `"Services":[]`},
			{"PUT /v1/drain?dry-run=maybe", zone, 400, "?dry-run"},
			{"PUT /v1/drain", `{"Zone":"b"}`, 400, "For is missing"},
			{"PUT /v1/drain", `{"Zone":"b","For":"3d"}`, 400, `For has the invalid value "3d"`},
			{"PUT /v1/drain?dc=dc1", `{"Service":"web","For":"2h"}`, 400, "nothing is selected"},
			{"PUT /v1/drain", `{"WholeDatacenter":true,"Servise":"web","For":"2h"}`, 400, `"Servise"`},
			{"PUT /v1/drain?dc=dc9", zone, 400, `the datacenter "dc9" is unknown`},
			{"PUT /v1/drain?dc=silent", `{"WholeDatacenter":true,"For":"2h"}`, 500, "passes over it already"},
			{"PUT /v1/drain?dc=headless", zone, 500, "cannot store the drain"},
			{"PUT /v1/drain?dc=headless", `{"Node":"n1","For":"2h"}`, 500, "nothing was drained"},
			{"PUT /v1/drain?dc=FOLLOWED", zone, 409, "conflict"},
			{"GET /v1/drains?dc=FOLLOWED", "", 409, "conflict"},
			{"DELETE /v1/drain/x?dc=FOLLOWED", "", 409, "conflict"},
			{"GET /v1/drains?dc=followed", "", 409, "conflict"},
			{"GET /v1/drains", "", 200, "[]"},
			{"DELETE /v1/drain/x", "", 404, `no drain "x"`},
		} {
			method, target, _ := strings.Cut(tt.request, " ")
			r := do(s, method, target, tt.body)
			body, _ := io.ReadAll(r.Body)
			warned := len(warning.From(r.Header)) > 0
			if r.StatusCode != tt.status || !strings.Contains(string(body), tt.want) || warned != (method == "PUT" && tt.status == 200) {
				t.Errorf("%s %s: %d %s, warned %v", tt.request, tt.body, r.StatusCode, body, warned)
			}
		}
		do(s, "PUT", "/v1/drain", `{"WholeDatacenter":true,"For":"72h"}`)
		if o := caller.last.(*rpc.DrainRequest).Order; !o.WholeDatacenter || o.For != catalog.MaxDrain {
			t.Errorf("ordered %+v", o)
		}
	})
}
