package zones_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"consul.internal/internal/warning"
	"consul.internal/test/lab"
)

// zoneRequest sends a request below /v1/dns/zones/ to an agent, and returns its warnings.
func zoneRequest(s *lab.Sites, key, method, item, body string) warning.List {
	s.T.Helper()
	reply := s.Nodes[key].Do(method+" /v1/dns/zones/"+item+" "+body, nil)
	if reply.Status != http.StatusOK {
		s.T.Fatalf("%s %s at %s: %d %s", method, item, key, reply.Status, reply.Body)
	}
	return warning.From(reply.Header)
}

// TestRecordIsAnsweredAfterItsWrite checks guarantee G9 for DNS zones, also in a secondary datacenter far from the primary.
func TestRecordIsAnsweredAfterItsWrite(t *testing.T) {
	lab.WithSites(t, "1s1 1c1 2s1 2c1", nil, func(s *lab.Sites) {
		s.Distance("1", "2", 100*time.Millisecond)
		s.Distance("2s", "2c", 10*time.Millisecond)
		for _, key := range []string{"2c1", "2s1", "1c1", "1s1"} {
			step := func(method, item, body, want string) {
				s.T.Helper()
				if warnings := zoneRequest(s, key, method, item, body); warnings != nil {
					s.T.Errorf("%s %s at %s: %s", method, item, key, warnings)
				}
				s.Expect("after "+method, key, "git", want)
			}
			for _, addr := range []string{"10.9.0.1", "10.9.0.2"} {
				body := fmt.Sprintf(`{"Changes":[{"Verb":"set","Name":"git.consul","Type":"A","Data":[%q]}]}`, addr)
				step("PUT", "consul/records", body, "NOERROR "+addr)
			}
			step("DELETE", "consul", "", "NXDOMAIN")
		}
	})
}
