package server_test

import (
	"slices"

	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

func tsigCalls() map[string]call {
	withKey := func(c call) call {
		return func(m *matrix, secret string) (bool, error) {
			do0(m.t, m, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: "keys.example.", Create: true})
			do0(m.t, m, rpc.TSIGCreate, servertest.KeyRequest("", "old"))
			defer do0(m.t, m, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: "keys.example."})
			return c(m, secret)
		}
	}
	return map[string]call{
		"TSIG.Create": withKey(plain(rpc.TSIGCreate, func(_ *matrix, s string) *rpc.TSIGRequest { return servertest.KeyRequest(s, "new") })),
		"TSIG.Delete": plain(rpc.TSIGDelete, func(_ *matrix, s string) *rpc.TSIGRequest { return servertest.KeyRequest(s, "old") }),
		"TSIG.List": plain(rpc.TSIGList, func(_ *matrix, s string) *rpc.TSIGListRequest {
			return &rpc.TSIGListRequest{ReadOptions: servertest.Asking(s)}
		}),
		"TSIG.List secrets": withKey(func(m *matrix, s string) (bool, error) {
			out, err := rpc.Call(m.t.Context(), m, rpc.TSIGList, &rpc.TSIGListRequest{ReadOptions: servertest.Asking(s), Secrets: true})
			if servertest.Refused(err) {
				return false, nil
			}
			return err == nil && slices.ContainsFunc(out.Keys, func(k *dnszone.TSIGKey) bool { return k.Secret != "" }), err
		}),
		"Zone.Update": plain(rpc.ZoneUpdate, func(_ *matrix, s string) *rpc.ZoneUpdateRequest {
			return &rpc.ZoneUpdateRequest{Target: servertest.By(s)}
		}),
	}
}
