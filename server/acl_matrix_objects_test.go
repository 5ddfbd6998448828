package server_test

import (
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

func objectCalls() map[string]call {
	return map[string]call{
		"Object.List": plain(rpc.ObjectList, func(_ *matrix, s string) *rpc.ObjectListRequest {
			return &rpc.ObjectListRequest{ReadOptions: servertest.Asking(s), Kind: trust.KindMachines}
		}),
	}
}
