package server_test

import (
	"consul.internal/model/catalog"
	"consul.internal/model/intention"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

func intentionCalls() map[string]call {
	list := func(destinations ...string) call {
		return look(rpc.IntentionList, func(_ *matrix, s string) *rpc.IntentionListRequest {
			return &rpc.IntentionListRequest{ReadOptions: servertest.Asking(s), Destinations: destinations}
		}, func(_ *matrix, out *rpc.IntentionsReply) bool { return len(out.Intentions) == 1 })
	}
	return map[string]call{
		"Intention.Apply put": plain(rpc.IntentionApply, func(_ *matrix, s string) *rpc.IntentionApplyRequest {
			return &rpc.IntentionApplyRequest{
				Target: servertest.By(s), Op: intention.Put, Intention: intention.Intention{SourceName: "db", DestinationName: "web", Action: "deny"},
			}
		}),
		"Intention.Get exact": plain(rpc.IntentionGet, func(_ *matrix, s string) *rpc.IntentionGetRequest {
			return &rpc.IntentionGetRequest{ReadOptions: servertest.Asking(s), Source: "db", Destination: "web"}
		}),
		"Catalog.AssignVirtual manual": plain(rpc.CatalogAssignVirtual, func(_ *matrix, s string) *rpc.AssignVirtualRequest {
			return &rpc.AssignVirtualRequest{Target: servertest.By(s), Service: "web"}
		}),
		"Catalog.Register proxy": plain(rpc.CatalogRegister, func(_ *matrix, s string) *rpc.RegisterRequest {
			return &rpc.RegisterRequest{Target: servertest.By(s),
				Registration: catalog.Registration{Node: &catalog.Node{Name: "n1", Address: "10.0.0.1"}, SkipNodeUpdate: true,
					Service: &catalog.Service{ID: "web1", Name: "web", Kind: "connect-proxy", Proxy: catalog.Proxy{DestinationServiceName: "db"}}}}
		}),
		"Intention.List all": list(), "Intention.List match": list("web"),
		"Intention.Check pair": plain(rpc.IntentionCheck, func(_ *matrix, s string) *rpc.IntentionCheckRequest {
			return &rpc.IntentionCheckRequest{ReadOptions: servertest.Asking(s), Source: "db", Destination: "web"}
		}),
	}
}
