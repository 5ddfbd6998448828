package answers_test

import (
	"slices"
	"testing"
	"time"

	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestDatacenterIsKnownAfterRestart checks that a restarted server knows a datacenter that is down,
// and calls it when it is back.
func TestDatacenterIsKnownAfterRestart(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		s1 := c.Add(lab.Spec{Key: "s1", Server: true, Expect: 1, Flags: []string{"-datacenter=dc1"}})
		s2 := c.Add(lab.Spec{Key: "s2", Server: true, Expect: 1, Flags: []string{"-datacenter=dc2"}})
		s2.Args = append(s2.Args, "-retry-join-wan="+s1.IP)
		harness.Must(t, c.Start(s1), c.Start(s2))
		c.Settle()
		harness.Must(t, c.Kill(s2))
		time.Sleep(3 * longOutage)
		harness.Must(t, c.Stop(s1), c.Start(s1))
		if got := s1.Datacenters(); !slices.Equal(got, []string{"dc1", "dc2"}) {
			t.Errorf("datacenters after the restart: %v", got)
		}
		time.Sleep(3 * longOutage)
		s2.Args = s2.Args[:len(s2.Args)-1]
		harness.Must(t, c.Start(s2))
		c.Eventually(time.Minute, "dc2 is found again", func() error {
			in := &rpc.ConfigListRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: "dc2"}}}
			_, err := rpc.Call(t.Context(), s1.Caller, rpc.ConfigList, in)
			return err
		})
	})
}
