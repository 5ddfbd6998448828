package server_test

import (
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/model/lookups"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

func drainCalls() map[string]call {
	return map[string]call{
		"Drain.Start":   plain(rpc.DrainStart, drainOfZone),
		"Drain.Preview": plain(rpc.DrainPreview, drainOfZone),
		"Drain.Cancel": plain(rpc.DrainCancel, func(m *matrix, s string) *rpc.DrainCancelRequest {
			_, all := m.st.State().Drains(nil)
			return &rpc.DrainCancelRequest{Target: servertest.By(s), ID: all[0].ID}
		}),
		"Drain.Arrival": plain(rpc.DrainArrival, func(_ *matrix, s string) *rpc.DrainArrivalRequest {
			return &rpc.DrainArrivalRequest{Target: servertest.By(s), ID: "none"}
		}),
		"Maintenance.Arrival": plain(rpc.MaintenanceArrival, func(_ *matrix, s string) *rpc.MaintenanceArrivalRequest {
			return &rpc.MaintenanceArrivalRequest{Target: servertest.By(s), Node: "n1"}
		}),
		"Inquiry.Datacenter": plain(rpc.InquireDatacenter, emptyInquiry),
		"Inquiry.Server":     plain(rpc.InquireServer, emptyInquiry),
		"Lookups.Report": plain(rpc.LookupsReport, func(_ *matrix, s string) *rpc.LookupsRequest {
			return &rpc.LookupsRequest{Target: servertest.By(s), Request: lookups.Request{Names: []string{"web"}, Since: time.Hour}}
		}),
		"Lookups.Site": plain(rpc.LookupsSite, func(_ *matrix, s string) *rpc.LookupsSiteRequest {
			return &rpc.LookupsSiteRequest{Target: servertest.By(s)}
		}),
		"Lookups.Ask": plain(rpc.LookupsAsk, func(_ *matrix, s string) *rpc.LookupsAskRequest {
			return &rpc.LookupsAskRequest{Target: servertest.By(s)}
		}),
		"Drain.List": plain(rpc.DrainList, func(_ *matrix, s string) *rpc.DrainListRequest {
			return &rpc.DrainListRequest{ReadOptions: servertest.Asking(s)}
		}),
	}
}

func TestDrainPreviewHidesServices(t *testing.T) {
	m := newMatrix(t)
	servertest.PlaceInZones(t, m.TrustedCaller(), "web", "b")
	servertest.PlaceInZones(t, m.TrustedCaller(), "db", "b")
	rights := servertest.Policy(t, m, "drains", `operator = "write", service "db" { policy = "read" }`)
	token := servertest.Do(t, m, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{
		ACLWrite: servertest.Writing(servertest.Master), Set: acl.Token{Policies: []acl.Link{{ID: rights.ID}}},
	}).Token
	p := servertest.Do(t, m, rpc.DrainPreview, drainOfZone(m, token.SecretID)).Preview
	if p.Nowhere != 2 || len(p.Services) != 1 || p.Services[0].Service != "db" {
		t.Errorf("drain preview = %+v, want Nowhere 2 and only the service db", p)
	}
}

func drainOfZone(_ *matrix, secret string) *rpc.DrainRequest { return servertest.DrainOfZone(secret) }

func emptyInquiry(_ *matrix, secret string) *rpc.InquiryRequest {
	return &rpc.InquiryRequest{Target: servertest.By(secret)}
}
