package daemon_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/rpc"
)

// TestDatacenterIsKnownAfterRestart checks that a restarted server knows a datacenter that is down,
// and calls it when it is back.
func TestDatacenterIsKnownAfterRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		s1 := c.add(spec{key: "s1", server: true, expect: 1, flags: []string{"-datacenter=dc1"}})
		s2 := c.add(spec{key: "s2", server: true, expect: 1, flags: []string{"-datacenter=dc2"}})
		s2.args = append(s2.args, "-retry-join-wan="+s1.ip)
		mustSucceed(t, c.start(s1), c.start(s2))
		time.Sleep(10 * time.Second)
		mustSucceed(t, c.kill(s2))
		time.Sleep(3 * time.Minute)
		mustSucceed(t, c.stop(s1), c.start(s1))
		if got := s1.d.Datacenters(); !slices.Equal(got, []string{"dc1", "dc2"}) {
			t.Errorf("datacenters after the restart: %v", got)
		}
		time.Sleep(3 * time.Minute)
		s2.args = s2.args[:len(s2.args)-1]
		mustSucceed(t, c.start(s2))
		if !c.await(time.Minute, func() bool {
			in := &rpc.ConfigListRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: "dc2"}}}
			_, err := rpc.Call(t.Context(), s1.d.Caller(), rpc.ConfigList, in)
			return err == nil
		}) {
			t.Error("dc2 is not found again")
		}
	})
}

func mustSucceed(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}
