package server_test

import (
	"errors"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

func revisionCalls() map[string]call {
	newest := func(m *matrix, kind, name string) (id history.ID) {
		for _, r := range m.st.State().Journal().All() {
			if r.ID == kind && r.Name == name {
				id.Number = r.Number
			}
		}
		return id
	}
	calls := map[string]call{
		"Revision.Get": func(m *matrix, s string) (bool, error) {
			in := &rpc.RevisionGetRequest{ReadOptions: servertest.Asking(s), ID: newest(m, "service-defaults", "web")}
			_, err := rpc.Call(m.t.Context(), m, rpc.RevisionGet, in)
			if errors.Is(err, fault.NotFound) {
				return false, nil
			}
			return err == nil, err
		},
		"Revision.Undo": plain(rpc.RevisionUndo, func(m *matrix, s string) *rpc.UndoRequest {
			return &rpc.UndoRequest{Target: servertest.By(s), ID: newest(m, "proxy-defaults", "global")}
		}),
	}
	for variant, author := range map[string]history.Author{"every author": {}, "one author": {Via: history.ViaUpdate, Name: "dhcp"}} {
		calls["Revision.UndoRecords "+variant] = plain(rpc.RevisionUndoRecords, func(_ *matrix, s string) *rpc.UndoRecordsRequest {
			return &rpc.UndoRecordsRequest{Target: servertest.By(s), Zone: "corp.example.", Author: author, DryRun: true}
		})
	}
	for kind, subject := range map[history.Kind]string{
		history.Config: "service-defaults web", history.Query: "query q", history.Zone: "DNS zone corp.example", history.Drain: "", history.Token: "",
	} {
		calls["Revision.List "+string(kind)] = look(rpc.RevisionList, func(_ *matrix, s string) *rpc.RevisionListRequest {
			return &rpc.RevisionListRequest{ReadOptions: servertest.Asking(s), Kind: kind}
		}, func(_ *matrix, out *rpc.RevisionListReply) bool {
			return slices.ContainsFunc(out.Entries, func(e history.Entry) bool { return subject == "" || e.Subject() == subject })
		})
	}
	return calls
}
