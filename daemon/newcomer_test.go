package daemon_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/model/query"
)

// TestNewServerDeniesNoDatacenter checks that a server with an empty disk does not say NXDOMAIN for a datacenter that is down (R1).
func TestNewServerDeniesNoDatacenter(t *testing.T) {
	t.Parallel()
	withSites(t, "1s1 2s1 2s2 2s3 3s1", nil, func(s *sites) {
		s.down("3s1", "2s3")
		time.Sleep(time.Minute)
		mustSucceed(s.t, os.RemoveAll(s.nodes["2s3"].dir))
		s.up("2s3")
		for i := 0; i < 50 && !s.t.Failed(); i++ {
			time.Sleep(100 * time.Millisecond)
			s.expect("while it joins", "2s3", "web.service.dc3", "SERVFAIL")
		}
		s.expect("when it has joined", "2s3", "web.service.dc9", "NXDOMAIN")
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
	withSites(t, "1s1 2s1 2s2 2s3 3s1", nil, func(s *sites) {
		s.place("3s1", "web", "10.3.0.1")
		mustSucceed(s.t, s.leave(s.nodes["2s3"]))
		s.down("3s1")
		time.Sleep(time.Minute)
		if n := s.nodes["2s3"]; !joinsWAN {
			n.args = slices.DeleteFunc(n.args, func(flag string) bool { return strings.Contains(flag, "-wan=") })
		}
		if cutOff > 0 {
			s.sever("2s3", "")
		}
		s.up("2s3")
		<-time.After(cutOff)
		s.mend("2s3", "")
		for i := 0; i < 100 && !s.t.Failed(); i++ {
			time.Sleep(100 * time.Millisecond)
			if got, _ := s.ask("2s3", "web.service.any"); strings.HasPrefix(got, "NXDOMAIN") {
				s.t.Errorf("while it joins, 2s3 answers %q", got)
			}
		}
		s.expect("when it has joined", "2s3", "web.service.dc9", "NXDOMAIN")
	})
}

// TestEmptyServerRefusesNoToken asks a server with an empty disk while no leader can send it the data. The one that has them must answer.
func TestEmptyServerRefusesNoToken(t *testing.T) {
	withPromotable(t, "1s1 1s2 1s3", promotable, func(s *sites) {
		s.down("1s2", "1s3")
		time.Sleep(10 * time.Second)
		mustSucceed(s.t, os.RemoveAll(s.nodes["1s3"].dir))
		s.up("1s3")
		time.Sleep(10 * time.Second)
		_, api, err := s.nodes["1s3"].d.Unbound(s.t.Context())
		mustSucceed(s.t, err)
		for path, want := range map[string]string{"/v1/acl/token/self": rootToken, "/v1/catalog/services": `"consul"`} {
			w := httptest.NewRecorder()
			api.ServeHTTP(w, httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://localhost"+path+"?stale&token="+rootToken, nil))
			if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), want) {
				s.t.Errorf("GET %s = %d %s, want 200 with %s", path, w.Code, w.Body, want)
			}
		}
	})
}

// TestCutOffServerDeniesNoQuery creates a prepared query while one server cannot hear of it (R1).
func TestCutOffServerDeniesNoQuery(t *testing.T) {
	t.Parallel()
	withSites(t, "1s1 1s2 1s3", nil, func(s *sites) {
		s.sever("1s3", "1")
		time.Sleep(10 * time.Second)
		s.prepare("1s1", "later", query.Service{Service: "web"})
		s.expect("cut off", "1s3", "later.query", "SERVFAIL")
	})
}
