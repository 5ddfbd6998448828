package answers_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestNewServerDeniesNoDatacenter checks that a server with an empty disk does not say NXDOMAIN for a datacenter that is down (R1).
func TestNewServerDeniesNoDatacenter(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 2s1 2s2 2s3 3s1", nil, func(s *lab.Sites) {
		s.Down("3s1", "2s3")
		time.Sleep(longOutage)
		harness.Must(s.T, os.RemoveAll(s.Nodes["2s3"].Dir()))
		s.Up("2s3")
		s.Consistently(5*time.Second, "while it joins", s.Answers("2s3", "web.service.dc3", "SERVFAIL"))
		s.Expect("when it has joined", "2s3", "web.service.dc9", "NXDOMAIN")
	})
}

// TestReturningServerDeniesNoDatacenter checks the same for a server that has left, and so has forgotten the other datacenters.
func TestReturningServerDeniesNoDatacenter(t *testing.T) {
	t.Parallel()
	t.Run("with retry_join_wan", func(t *testing.T) { returnAfterLeave(t, true, 0) })
	t.Run("cut off at first", func(t *testing.T) { returnAfterLeave(t, true, 2*time.Minute) })
	t.Run("without, as in a hub", func(t *testing.T) { returnAfterLeave(t, false, 0) })
}

func returnAfterLeave(t *testing.T, joinsWAN bool, cutOff time.Duration) {
	lab.WithSites(t, "1s1 2s1 2s2 2s3 3s1", nil, func(s *lab.Sites) {
		s.Place("3s1", "web", "10.3.0.1")
		harness.Must(s.T, s.Leave(s.Nodes["2s3"]))
		s.Down("3s1")
		time.Sleep(longOutage)
		if n := s.Nodes["2s3"]; !joinsWAN {
			n.Args = slices.DeleteFunc(n.Args, func(flag string) bool { return strings.Contains(flag, "-wan=") })
		}
		if cutOff > 0 {
			s.Sever("2s3", "")
		}
		s.Up("2s3")
		time.Sleep(cutOff)
		s.Mend("2s3", "")
		s.Consistently(10*time.Second, "while it joins", lacks(s, "2s3", "web.service.any", "NXDOMAIN"))
		s.Expect("when it has joined", "2s3", "web.service.dc9", "NXDOMAIN")
	})
}

// TestEmptyServerRefusesNoToken asks a server with an empty disk while no leader can send it the data. The one that has them must answer.
func TestEmptyServerRefusesNoToken(t *testing.T) {
	lab.WithPromotable(t, "1s1 1s2 1s3", lab.Promotable, func(s *lab.Sites) {
		s.Down("1s2", "1s3")
		s.Eventually(10*time.Second, "the quorum is lost", leaderless(s, "1s1"))
		harness.Must(s.T, os.RemoveAll(s.Nodes["1s3"].Dir()))
		s.Up("1s3")
		reads := func() error {
			for path, want := range map[string]string{"/v1/acl/token/self": lab.RootToken, "/v1/catalog/services": `"consul"`} {
				status, body := s.Nodes["1s3"].Send("", "GET "+path+"?stale&token="+lab.RootToken)
				if status != http.StatusOK || !strings.Contains(body, want) {
					return fmt.Errorf("GET %s = %d %s, want 200 with %s", path, status, body, want)
				}
			}
			return nil
		}
		s.Eventually(10*time.Second, "the empty server has joined", reads)
		s.Consistently(10*time.Second, "without a leader", reads)
	})
}

// TestEmptyServerRefusesNoLocalToken does the same in a secondary datacenter, with a token that the primary does not know.
func TestEmptyServerRefusesNoLocalToken(t *testing.T) {
	lab.WithPromotable(t, "1s1 2s1 2s2 2s3", lab.Promotable, func(s *lab.Sites) {
		const secret = "7d1f0c52-3b0e-4a55-9a3c-6f2d8e41b7a9"
		status, body := s.Nodes["2s1"].Send(lab.RootToken, `PUT /v1/acl/token {"Local": true, "SecretID": "`+secret+`"}`)
		if status != http.StatusOK {
			s.T.Fatalf("creating a local token = %d %s, want 200", status, body)
		}
		s.Settle()
		s.Down("2s2", "2s3")
		s.Eventually(10*time.Second, "the quorum is lost", leaderless(s, "2s1"))
		harness.Must(s.T, os.RemoveAll(s.Nodes["2s3"].Dir()))
		s.Up("2s3")
		resolves := func() error {
			_, err := rpc.Call(s.T.Context(), s.Nodes["2s3"].Caller, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: rpc.Target{Token: secret}})
			if err != nil && !errors.Is(err, fault.NoLeader) {
				return fmt.Errorf("resolving the local token: got %w, want its rights or the kind %v", err, fault.NoLeader)
			}
			return nil
		}
		s.Eventually(10*time.Second, "the empty server has joined", resolves)
		s.Consistently(20*time.Second, "without a leader", resolves)
	})
}

// TestCutOffServerDeniesNoQuery creates a prepared query while one server cannot hear of it (R1).
func TestCutOffServerDeniesNoQuery(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1s2 1s3", nil, func(s *lab.Sites) {
		s.Sever("1s3", "1")
		time.Sleep(lossTime)
		s.Prepare("1s1", "later", query.Service{Service: "web"})
		s.Expect("cut off", "1s3", "later.query", "SERVFAIL")
	})
}
