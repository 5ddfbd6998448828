package upgrade_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"testing"

	"consul.internal/rpc"
	"consul.internal/test/harness"
)

// TestRollingUpgradeExchangedAddresses upgrades servers that have restarted with each other's addresses. They must keep their data
// and their votes without a peers.json.
func TestRollingUpgradeExchangedAddresses(t *testing.T) {
	former, newer := formerBinary(t), harness.Binary(t)
	addrs := []string{harness.Loopback(t), harness.Loopback(t), harness.Loopback(t)}
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	servers := make([]*harness.Agent, len(addrs))
	start := func(i, shift int, binary string) {
		servers[i] = &harness.Agent{Binary: binary, Addr: addrs[(i+shift)%len(addrs)], Dir: dirs[i]}
		servers[i].Start(t, "-server", "-bootstrap-expect=3", fmt.Sprint("-node=s", i), "-data-dir=data",
			"-retry-join="+addrs[0], "-retry-join="+addrs[1], "-retry-join="+addrs[2])
	}
	for i := range servers {
		start(i, 0, former)
	}
	insistPut(t, servers[0], "/v1/kv/key", "before")
	for _, s := range servers {
		awaitText(t, s, "/v1/kv/key?raw&stale", "before")
	}
	for _, s := range servers {
		s.Stop(t, os.Interrupt)
	}
	for i := range servers {
		start(i, 1, former)
	}
	servers[0].AwaitLeader(t)
	for i := range servers {
		servers[i].Stop(t, os.Interrupt)
		start(i, 1, newer)
		servers[i].AwaitLeader(t)
	}
	awaitText(t, servers[0], "/v1/kv/key?raw&consistent", "before")
	harness.Eventually(t, "three voters at their present addresses", func(ctx context.Context) error {
		body, err := servers[0].Call(ctx, http.MethodGet, "/v1/operator/raft/configuration", "")
		var raft rpc.RaftConfigurationReply
		if err = errors.Join(err, json.Unmarshal([]byte(body), &raft)); err != nil {
			return err
		}
		for i, s := range servers {
			votes := func(sv *rpc.RaftServer) bool {
				return sv.Voter && sv.Node == fmt.Sprint("s", i) && sv.Address == s.Addr+":8300"
			}
			if !slices.ContainsFunc(raft.Servers, votes) {
				return fmt.Errorf("raft has %s, want s%d as a voter at %s", body, i, s.Addr)
			}
		}
		return nil
	})
	insistPut(t, servers[1], "/v1/kv/key", "after")
}
