package server_test

import (
	"slices"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

func pageCalls() map[string]call {
	rows := func(list, name string, least int) call {
		return look(rpc.CatalogSummary, func(_ *matrix, s string) *rpc.SummaryRequest {
			return &rpc.SummaryRequest{ReadOptions: servertest.Asking(s), Query: summary.Query{List: list, Size: 100}}
		}, func(_ *matrix, out *rpc.SummaryReply) bool {
			return slices.ContainsFunc(out.Result.Rows, func(r summary.Row) bool { return r.Name == name && r.Health.All() >= least })
		})
	}
	find := func(keys ...string) call {
		return look(rpc.KeyFind, func(_ *matrix, s string) *rpc.KeyFindRequest {
			return &rpc.KeyFindRequest{ReadOptions: servertest.Asking(s), Keys: keys, Search: "K/A"}
		}, func(_ *matrix, out *rpc.KeyFindReply) bool {
			return slices.ContainsFunc(out.Keys, func(k rpc.KeyPreview) bool { return k.Key == "k/a" })
		})
	}
	calls := map[string]call{
		"Catalog.Summary services":  rows(summary.Services, "web", 0),
		"Catalog.Summary instances": rows(summary.Services, "web", 1),
		"Catalog.Summary nodes":     rows(summary.Nodes, "n1", 0),
		"Key.Find search":           find(),
		"Key.Find keys":             find("k/a"),
		"Removal.Find": look(rpc.RemovalFind, func(m *matrix, s string) *rpc.RemovalFindRequest {
			m.st.State().History().Removals().Record(history.NameChange{Added: []string{"gone"}, Removed: []string{"gone"}})
			return &rpc.RemovalFindRequest{ReadOptions: servertest.Asking(s), Service: "gone"}
		}, func(_ *matrix, out *rpc.RemovalFindReply) bool { return out.Removal != nil }),
		"Removal.Mass": plain(rpc.RemovalMass, func(_ *matrix, s string) *rpc.RemovalMassRequest {
			return &rpc.RemovalMassRequest{ReadOptions: servertest.Asking(s)}
		}),
		"Health.SingleTags": look(rpc.HealthSingleTags, func(_ *matrix, s string) *rpc.SingleTagsRequest {
			return &rpc.SingleTagsRequest{ReadOptions: servertest.Asking(s)}
		}, func(_ *matrix, out *rpc.SingleTagsReply) bool { return len(out.Report.Tags) > 0 }),
		"Status.Primary": plain(rpc.StatusPrimary, func(_ *matrix, s string) *rpc.PrimaryRequest {
			return &rpc.PrimaryRequest{ReadOptions: servertest.Asking(s)}
		}),
	}
	for kind, is := range map[history.Kind]func(*history.Change) bool{
		history.Node:     func(c *history.Change) bool { return c.Node == "n1" },
		history.Instance: func(c *history.Change) bool { return c.Node == "n1" && c.Service == "web" },
		history.Key:      func(c *history.Change) bool { return c.Name == "k/a" },
		history.Session:  func(c *history.Change) bool { return c.Node == "n1" },
		history.Config:   func(c *history.Change) bool { return c.ID == "service-defaults" && c.Name == "web" },
		history.Query:    func(c *history.Change) bool { return c.Name == "q" },
		history.Drain:    func(*history.Change) bool { return true },
		history.Token:    func(*history.Change) bool { return true },
	} {
		calls["History.List "+string(kind)] = look(rpc.HistoryList, func(_ *matrix, s string) *rpc.HistoryRequest {
			return &rpc.HistoryRequest{ReadOptions: servertest.Asking(s), Kind: kind, Last: time.Hour}
		}, func(_ *matrix, out *rpc.HistoryReply) bool { return slices.ContainsFunc(out.Changes, is) })
	}
	for _, kind := range []history.Kind{history.Name, history.Leader, history.Datacenter} {
		calls["History.List "+string(kind)] = look(rpc.HistoryList, func(m *matrix, s string) *rpc.HistoryRequest {
			m.st.State().History().Observe(history.Change{At: time.Now(), Kind: kind, Name: "x", Service: "web", To: catalog.Critical})
			return &rpc.HistoryRequest{ReadOptions: servertest.Asking(s), Kind: kind, Last: time.Hour, Window: new(history.Window)}
		}, func(_ *matrix, out *rpc.HistoryReply) bool { return len(out.Excerpt.Changes) > 0 })
	}
	return calls
}
