package server_test

import (
	"consul.internal/model/configentry"
	"consul.internal/model/preview"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

func previewCalls() map[string]call {
	of := func(c preview.Change) call {
		return plain(rpc.ChangePreview, func(_ *matrix, s string) *rpc.PreviewRequest {
			return &rpc.PreviewRequest{Target: servertest.By(s), Change: c}
		})
	}
	return map[string]call{
		"Change.Preview entry": of(preview.Change{Entry: &preview.Entry{Kind: configentry.KindTrafficPolicy, Name: "web"}}),
		"Change.Preview zone":  of(preview.Change{Zone: &preview.Zone{Name: "previewed.example", Create: true}}),
		"Change.Preview node":  of(preview.Change{Deregister: []preview.Instance{{Node: "n1"}}}),
		"Change.Preview query": of(preview.Change{Query: &preview.Query{
			Put: &query.Query{Name: "previewed", Service: query.Service{Service: "web"}},
		}}),
		"Change.Preview drain": func(m *matrix, s string) (bool, error) {
			_, all := m.st.State().Drains(nil)
			return of(preview.Change{EndDrain: all[0].ID})(m, s)
		},
		"ACL.TokenUsers": plain(rpc.ACLTokenUsers, func(_ *matrix, s string) *rpc.TokenUsersRequest {
			return &rpc.TokenUsersRequest{Target: servertest.By(s)}
		}),
	}
}
