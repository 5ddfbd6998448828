package answers_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"consul.internal/model/query"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// executeCached returns the cache status and the addresses of a cached execution of the query q at 1c1.
func executeCached(s *lab.Sites, control string) (status string, addresses []string) {
	<-time.After(100 * time.Millisecond) // earlier changes are pushed
	reply := s.Nodes["1c1"].Do("GET /v1/query/q/execute?cached", http.Header{"Cache-Control": {control}})
	if reply.Status != http.StatusOK {
		return fmt.Sprint(reply.Status), nil
	}
	var result struct {
		Nodes []struct{ Node struct{ Address string } }
	}
	harness.Must(s.T, json.Unmarshal([]byte(reply.Body), &result))
	for _, n := range result.Nodes {
		addresses = append(addresses, n.Node.Address)
	}
	return reply.Header.Get("X-Cache"), addresses
}

func TestCachedExecutionsFollowChanges(t *testing.T) {
	lab.WithSites(t, "1s1 1c1 2s1", func(string) string { return "" }, func(s *lab.Sites) {
		c := &cachedTrial{Sites: s}
		want := func(step, inTheEnd string, addresses ...string) {
			t.Helper()
			var status string
			var got []string
			firsts := map[string]bool{}
			for range 30 {
				status, got = executeCached(s, "")
				if !slices.Equal(slices.Sorted(slices.Values(got)), addresses) {
					t.Fatalf("%s: got %s %v, want %v", step, status, got, addresses)
				}
				if status == "HIT" {
					firsts[got[0]] = true
				}
			}
			if status != inTheEnd || (status == "HIT" && len(firsts) != len(addresses)) {
				t.Errorf("%s: got %s and the first instances %v, want %s and each instance", step, status, firsts, inTheEnd)
			}
		}
		s.Place("1s1", "web", "10.1.0.1")
		s.Place("1s1", "db", "10.1.0.3")
		s.Place("2s1", "far", "10.2.0.1")
		path := "/v1/query/" + s.Prepare("1s1", "q", query.Service{Service: "web"})
		want("at first", "HIT", "10.1.0.1")
		c.send("1s1", `PUT /v1/catalog/register {"Node":"second","Address":"10.1.0.2","Service":{"Service":"web"}}`)
		want("a new instance", "HIT", "10.1.0.1", "10.1.0.2")
		c.send("1s1", "PUT "+path+` {"Name":"q","Service":{"Service":"db"}}`)
		want("another service", "HIT", "10.1.0.3")
		c.send("1s1", "PUT "+path+` {"Name":"q","Service":{"Service":"far","Failover":{"Datacenters":["dc2"]}}}`)
		want("a failover", "MISS", "10.2.0.1")
		c.send("1s1", "DELETE "+path)
		want("deleted", "404")
	})
}

func TestCacheControl(t *testing.T) {
	lab.WithSites(t, "1s1 1c1", func(string) string { return "" }, func(s *lab.Sites) {
		s.Place("1s1", "web", "10.1.0.1")
		s.Prepare("1s1", "q", query.Service{Service: "web"})
		want := func(state string, statuses map[string]string) {
			for control, want := range statuses {
				if got, _ := executeCached(s, control); got != want {
					t.Errorf("%s, with Cache-Control %q: got %s, want %s", state, control, got, want)
				}
			}
		}
		for range 3 {
			executeCached(s, "")
		}
		s.Nodes["1c1"].Do("GET /v1/catalog/service/web?cached", nil)
		want("with a server", map[string]string{"": "HIT", "max-age=10": "HIT", "max-age=0": "MISS", "Must-Revalidate": "MISS", "max-age=x": "HIT"})
		s.Down("1s1")
		<-time.After(time.Minute) // the reply ages
		want("without a server", map[string]string{
			"": "HIT", "max-age=3600": "HIT", "max-age=30": "500", "must-revalidate": "500", "stale-if-error=1": "HIT",
			"max-age=30, stale-if-error=3600": "HIT", "max-age=30, stale-if-error=40": "500",
		})
		if got := s.Nodes["1c1"].Do("GET /v1/catalog/service/web?cached", http.Header{"Cache-Control": {"max-age=0"}}); got.Status != http.StatusOK {
			t.Errorf("the catalog gives %d, want that it ignores the header", got.Status)
		}
	})
}
