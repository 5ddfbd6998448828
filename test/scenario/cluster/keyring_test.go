package cluster_test

import (
	"strings"
	"testing"

	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestKeyringAfterDeath checks that an operation on the gossip keys names only the member
// that has just died, although waiting for it takes longer than other calls may.
func TestKeyringAfterDeath(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		key := []string{"-encrypt=pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="}
		c.Add(lab.Spec{Key: "s1", Server: true, Bootstrap: true, Flags: key})
		dead := c.Add(lab.Spec{Key: "dead", Server: true, Join: []string{"s1"}, Flags: key})
		client := c.Add(lab.Spec{Key: "c1", Join: []string{"s1"}, Flags: key})
		c.Up(c.Order...)
		c.Settle()
		c.Must(c.Kill(dead))
		out, err := rpc.Call(t.Context(), client.Caller, rpc.PoolKeyring, &rpc.KeyringRequest{Op: rpc.KeyringList})
		if err != nil {
			t.Fatal(err)
		}
		named := false
		for _, pool := range out.Pools {
			for member, text := range pool.Messages {
				named = true
				if !strings.HasPrefix(member, "dead") {
					t.Errorf("%s is alive, but: %s", member, text)
				}
			}
		}
		if !named {
			t.Errorf("no pool names the dead member: %+v", out.Pools)
		}
	})
}
