package daemon_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/rpc"
)

// TestKeyringAfterDeath checks that an operation on the gossip keys names only the member
// that has just died, although waiting for it takes longer than other calls may.
func TestKeyringAfterDeath(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		key := []string{"-encrypt=pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="}
		c.add(spec{key: "s1", server: true, bootstrap: true, flags: key})
		dead := c.add(spec{key: "dead", server: true, join: []string{"s1"}, flags: key})
		client := c.add(spec{key: "c1", join: []string{"s1"}, flags: key})
		for _, name := range c.order {
			if err := c.start(c.nodes[name]); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		if err := c.kill(dead); err != nil {
			t.Fatal(err)
		}
		out, err := rpc.Call(t.Context(), client.d.Caller(), rpc.PoolKeyring, &rpc.KeyringRequest{Op: rpc.KeyringList})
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
