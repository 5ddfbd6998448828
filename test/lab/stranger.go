package lab

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"consul.internal/gossip"
	"consul.internal/rpc/keyed"
	"consul.internal/rpc/push"
	"consul.internal/rpc/remote"
	"consul.internal/rpc/wire"
	"consul.internal/test/harness"
)

// Stranger is a machine that is in no gossip pool, and dials server ports.
type Stranger struct {
	Network wire.Network // nil for real TCP
	Key     string       // the gossip key that it proves, or ""
}

// Gets returns what the server port at addr grants: some of the words "calls", "names" and "raft".
func (s Stranger) Gets(t *testing.T, addr string) string {
	t.Helper()
	none := func() string { return "" }
	deps := wire.Deps{Network: s.Network, Logger: zap.NewNop(), ClusterID: none, Home: none, NodeID: "stranger"}
	if s.Key != "" {
		deps.Keys = keyed.New("", keyed.Policy{VerifyOutgoing: true}, keyed.Deps{Logger: deps.Logger})
		deps.Keys.SetLANKeys([][]byte{harness.Good(gossip.ParseKey(s.Key))(t)})
		deps.Keys.SetPeers(keyed.Peers{})
	}
	mux := harness.Good(wire.New(wire.DefaultConfig(), deps))(t)
	defer mux.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var granted []string
	dial := func(ctx context.Context, addr string) (net.Conn, error) { return mux.DialCallsIn(ctx, "", addr) }
	calls := harness.Good(remote.NewConn(remote.ConnConfig{Addr: addr, Dial: dial}))(t)
	defer calls.Close()
	if calls.Ping(ctx) == nil {
		granted = append(granted, "calls")
	}
	if c, err := mux.DialNamesIn(ctx, "", addr); err == nil {
		if session, err := harness.Good(push.NewClient())(t).Open(ctx, c, push.Request{Hop: 1}, time.Second); err == nil {
			granted = append(granted, "names")
			_ = session.Close() // it has only shown that the port is open
		}
	}
	// A server that has admitted a raft stream tells its own node ID.
	_, err := mux.Raft().Dial(ctx, addr, "nobody")
	if _, answered := errors.AsType[*wire.RefusedError](err); answered {
		granted = append(granted, "raft")
	}
	return strings.Join(granted, " ")
}
