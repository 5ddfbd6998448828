package federation_test

import (
	"testing"
	"time"

	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

const wrongServer = "leads to another server"

// TestOverlappingRanges lets two servers of dc2 advertise addresses that lead to servers of dc1.
func TestOverlappingRanges(t *testing.T) {
	harness.Heavy(t)
	t.Parallel()
	advertised := map[string]string{"2s2": `advertise_addr_wan = "10.0.0.2"`, "2s3": `advertise_addr_wan = "10.0.0.3"`}
	lab.WithSites(t, "1s1 1s2 1s3 2s1 2s2 2s3", func(key string) string { return advertised[key] + "\n" }, func(s *lab.Sites) {
		s.Place("2s1", "web", "10.2.0.1")
		s.Settle()
		s.Expect("with one reachable server", "1s1 1s2 1s3", "web.service.dc2", "NOERROR 10.2.0.1")
		for _, key := range []string{"1s1", "1s2", "1s3"} {
			in := &rpc.NodesRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: "dc2"}}}
			if _, err := rpc.Call(s.T.Context(), s.Nodes[key].Caller, rpc.CatalogNodes, in); err != nil {
				s.T.Errorf("a call at %s: %v", key, err)
			}
			if n := s.Nodes[key].Logs.FilterMessageSnippet(wrongServer).Len(); n != 2 {
				s.T.Errorf("%s logged %d wrong addresses, want 2", key, n)
			}
		}
	})
}

// TestSavedAddressIsChecked restarts a server after another datacenter has got the address of one that it remembers.
func TestSavedAddressIsChecked(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 2s1", nil, func(s *lab.Sites) {
		s.Down("1s1", "2s1")
		s.Nodes["2s1"].AwaitExit()
		s.Add(lab.Spec{Key: "3s1", IP: s.Nodes["2s1"].IP, Server: true, Expect: 1, Flags: []string{"-datacenter=dc3", "-serf-wan-port=-1"}})
		s.Up("3s1", "1s1")
		time.Sleep(10 * time.Second) // the period in which warnings are counted
		if n := s.Nodes["1s1"].Logs.FilterMessageSnippet(wrongServer).Len(); n != 1 {
			s.T.Errorf("logged %d wrong addresses, want 1", n)
		}
	})
}
