package server_test

import (
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

func objectCalls() map[string]call {
	write := func(kind, secret string) *rpc.ObjectApplyRequest {
		return &rpc.ObjectApplyRequest{Target: servertest.By(secret), Kind: kind, Name: "a", Value: []byte(`{"Text": "a"}`)}
	}
	return map[string]call{
		"Object.Apply": plain(rpc.ObjectApply, func(_ *matrix, s string) *rpc.ObjectApplyRequest { return write("test-notes", s) }),
		"Object.List": plain(rpc.ObjectList, func(_ *matrix, s string) *rpc.ObjectListRequest {
			return &rpc.ObjectListRequest{ReadOptions: servertest.Asking(s), Kind: "test-notes"}
		}),
		"Object.List secrets": plain(rpc.ObjectList, func(m *matrix, s string) *rpc.ObjectListRequest {
			do0(m.t, m, rpc.ObjectApply, write("test-secrets", ""))
			return &rpc.ObjectListRequest{ReadOptions: servertest.Asking(s), Kind: "test-secrets", Replicates: true}
		}),
	}
}
