package federation_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"consul.internal/federation"
	"consul.internal/model/capability"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
)

// TestSessionFallsBackForOldServersOnly has a server that closes each connection for push.
func TestSessionFallsBackForOldServersOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close(t)
		at := func(level capability.Level) *federation.Router {
			c.client.SetServers([]federation.Server{{ID: "id-0", Name: "s0", Addr: addr(0) + ":8300", Datacenter: "dc1", Level: level}})
			return c.client
		}
		for _, level := range []capability.Level{0, 2, 3, 4} {
			if _, err := at(level).Session(t.Context(), "dc1"); !errors.Is(err, push.ErrUnanswered) {
				t.Errorf("a server of level %d: %v, want the error of push", level, err)
			}
		}
		s, err := at(1).Session(t.Context(), "dc1")
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if peer := s.Peer(); !strings.Contains(peer.Description, "s0") || peer.Relayed || len(peer.Others()) != 0 {
			t.Errorf("the peer is %+v", peer)
		}
		if _, err := s.Recv(); err == nil || !strings.Contains(err.Error(), rpc.ViewSubscribe.Name) {
			t.Errorf("a server of release 0.1.0: %v, want its answer to the gRPC stream", err)
		}
	})
}
