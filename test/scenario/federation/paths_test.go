package federation_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/lab"
	"consul.internal/test/memnet"
)

// valueSize is the size of a large value, and valueTime the limit for it on a narrow path: twice what its bytes need, plus 5 s.
const (
	valueSize = 500_000
	valueTime = 2*valueSize*8*time.Second/512_000 + 5*time.Second
)

func largeValue() string {
	random, value := rand.New(rand.NewPCG(1, 1)), make([]byte, valueSize)
	for i := range value {
		value[i] = byte('a' + random.IntN(26))
	}
	return string(value)
}

// withPath runs test with TLS on a federation in which dc2 is behind the path. hubs is as for lab.WithLinks.
func withPath(t *testing.T, keys string, hubs map[string]string, path lab.Path, test func(s *lab.Sites), hcl ...func(string) string) {
	lab.Bubble(t, func(t *testing.T) {
		s := lab.NewLinks(t, keys, hubs, hcl...)
		s.Path("2", "", path)
		s.Launch()
		s.PlaceEverywhere()
		s.Eventually(15*time.Second, "at the start", allReach(s))
		test(s)
	})
}

// timed sends a request, and reports an error unless it gets status 200 and the body want within the limit.
func timed(n *lab.Node, request, want string, limit time.Duration) error {
	began := time.Now()
	status, body := n.Send("", request)
	if took := time.Since(began); status != http.StatusOK || strings.TrimSpace(body) != want || took > limit {
		return fmt.Errorf("%.40s at %s gave %d %.200q after %v, want 200 %.20q within %v", request, n.Key, status, body, took, want, limit)
	}
	return nil
}

// TestFarWrites checks forwarded writes on a far path (G18), directly, over a link and through a relay.
func TestFarWrites(t *testing.T) {
	t.Parallel()
	for name, hubs := range map[string]map[string]string{"direct": nil, "linked": {"2": "1s1"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withPath(t, "1s1 2s1 2c1 3s1", hubs, lab.Far(), func(s *lab.Sites) {
				for i := range 30 {
					s.Must(timed(s.Nodes["2c1"], fmt.Sprintf("PUT /v1/kv/k%d?cas=0&dc=dc%d x", i, 1+i%2*2), "true", 10*time.Second))
					s.Must(timed(s.Nodes["3s1"], fmt.Sprintf("PUT /v1/kv/k%d?cas=0&dc=dc2 x", i), "true", 10*time.Second))
					time.Sleep(time.Duration(i%10/9) * 40 * time.Second) // unused connections may close
				}
			})
		})
	}
}

// TestLargeValueCrossesNarrowPath checks that a large call finishes, and leaves room for names and small calls (G18).
func TestLargeValueCrossesNarrowPath(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		hubs     map[string]string
		from, to string
	}{
		"direct":             {nil, "2c1", "dc1"},
		"relay, narrow last": {map[string]string{"2": "1s1"}, "3c1", "dc2"},
		"relay, wide last":   {map[string]string{"2": "1s1"}, "2c1", "dc3"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withPath(t, "1s1 2s1 2c1 3s1 3c1", tt.hubs, lab.Narrow(), func(s *lab.Sites) {
				n, value := s.Nodes[tt.from], largeValue()
				for _, call := range [][2]string{
					{"PUT /v1/kv/large?cas=0&dc=" + tt.to + " " + value, "true"}, {"GET /v1/kv/large?raw&dc=" + tt.to, value},
				} {
					result := make(chan error, 1)
					go func() { result <- timed(n, call[0], call[1], valueTime) }()
					var writes sync.WaitGroup
					for i := 0; len(result) == 0; i++ {
						writes.Go(func() {
							const limit = 1500 * time.Millisecond
							if err := errors.Join(timed(n, "PUT /v1/kv/small?dc="+tt.to+" x", "true", limit),
								timed(n, "GET /v1/kv/small?raw&dc="+tt.to, "x", limit)); err != nil {
								t.Error(err)
							}
						})
						s.Now("during the transfer", s.Answers(tt.from, "web.service."+tt.to, "NOERROR 10.9.0."+tt.to[2:]))
						time.Sleep(100 * time.Millisecond)
					}
					writes.Wait()
					s.Must(<-result)
				}
			})
		})
	}
}

// TestCutDuringTransfer checks that a large call does not wait for a peer that has fallen silent, and that its write is not repeated.
func TestCutDuringTransfer(t *testing.T) {
	t.Parallel()
	withPath(t, "1s1 1s2 1s3 2s1 2c1", nil, lab.Narrow(), func(s *lab.Sites) {
		value := largeValue()
		s.Must(timed(s.Nodes["1s1"], "PUT /v1/kv/large "+value, "true", time.Second))
		for _, request := range []string{"GET /v1/kv/large?dc=dc1", "PUT /v1/kv/lost?dc=dc1 " + value} {
			var wg sync.WaitGroup
			var status int
			wg.Go(func() { status, _ = s.Nodes["2c1"].Send("", request) })
			time.Sleep(3 * time.Second)
			s.Sever("1", "2")
			cut := time.Now()
			wg.Wait()
			if took := time.Since(cut); status != http.StatusInternalServerError || took > 10*time.Second {
				t.Errorf("%.30s gave %d %v after the cut, want 500 within 10s", request, status, took)
			}
			s.Mend("1", "2")
			s.Eventually(15*time.Second, "after the cut", allReach(s))
		}
		time.Sleep(time.Minute)
		if status, _ := s.Nodes["1s1"].Send("", "GET /v1/kv/lost"); status != http.StatusNotFound {
			t.Errorf("reading the key of the failed write gave %d, want 404", status)
		}
	})
}

// TestLimitsFallAfterCongestion checks that a near server which fails is noticed as early after a congestion as before it.
func TestLimitsFallAfterCongestion(t *testing.T) {
	t.Parallel()
	withPath(t, "1s1 2s1", nil, lab.Path{RoundTrip: 20 * time.Millisecond}, func(s *lab.Sites) {
		const write = "PUT /v1/kv/k?dc=dc1 x"
		n := s.Nodes["2s1"]
		delay := func(d time.Duration) {
			s.Between("1", "2", func(a, b string) { s.Net.SetLink(a, b, memnet.Rule{Delay: d / 2}) })
		}
		failure := func() time.Duration {
			s.Must(timed(n, write, "true", time.Second))
			s.Sever("1", "2")
			began := time.Now()
			n.Send("", write)
			took := time.Since(began)
			s.Mend("1", "2")
			s.Eventually(15*time.Second, "after the cut", allReach(s))
			return took
		}
		before := failure()
		delay(1200 * time.Millisecond)
		s.Eventually(30*time.Second, "when the delay has grown", func() error { return timed(n, write, "true", 2*time.Second) })
		s.Consistently(time.Minute, "during the congestion", func() error { return timed(n, write, "true", 2*time.Second) })
		delay(20 * time.Millisecond)
		time.Sleep(20 * time.Second)
		if after := failure(); after > before+500*time.Millisecond {
			t.Errorf("a write into a cut failed after %v, and before the congestion after %v", after, before)
		}
	})
}

// TestStatusOfFarDatacenter checks that the short time limits of status and the web UI leave room for a new connection to a far site.
func TestStatusOfFarDatacenter(t *testing.T) {
	t.Parallel()
	withPath(t, "1s1 1c1 2s1", nil, lab.Far(), func(s *lab.Sites) {
		for range 5 {
			time.Sleep(2 * time.Minute)
			out, err := rpc.Call(s.T.Context(), s.Nodes["1c1"].Caller, rpc.FederationOverview, &rpc.FederationOverviewRequest{})
			if err != nil || len(out.Notes) > 0 {
				t.Fatalf("FederationOverview returned %+v and %v, want no note and no error", out, err)
			}
			if _, page := s.Nodes["1c1"].Send("", "GET /ui/dc1/search?q=web"); !strings.Contains(page, "/ui/dc2/services/web") {
				t.Errorf("the search for web does not show the service of dc2:\n%s", page)
			}
		}
	}, func(string) string { return "ui_config { enabled = true }" })
}

// TestFarQueryCrossesNoPath looks each state up only once, so an execution in the far datacenter would come too late.
func TestFarQueryCrossesNoPath(t *testing.T) {
	t.Parallel()
	withPath(t, "1s1 2s1 2c1", nil, lab.Path{RoundTrip: lab.Far().RoundTrip}, func(s *lab.Sites) {
		s.Prepare("1s1", "db", query.Service{Service: "db", Near: query.NearAgent})
		expect := func(when, want string) {
			time.Sleep(10 * time.Second)
			if took := s.Expect(when, "2s1 2c1", "db.query.dc1", want); took > 100*time.Millisecond {
				t.Errorf("%s, a lookup took %v of fake time", when, took)
			}
		}
		expect("without instances", "NXDOMAIN")
		s.Place("1s1", "db", "10.9.1.1")
		expect("with an instance", "NOERROR 10.9.1.1")
	})
}

// TestFarQueryWithoutInstances checks that a query at remote servers is denied although each of its runs ends after G1's deadline.
func TestFarQueryWithoutInstances(t *testing.T) {
	t.Parallel()
	withPath(t, "1s1 2s1 2c1", nil, lab.Path{RoundTrip: lab.Far().RoundTrip}, func(s *lab.Sites) {
		name := s.Prepare("1s1", "", query.Service{Service: "db"}) + ".query.dc1" // without a name, its servers execute it
		s.Eventually(10*time.Second, "without instances", s.Answers("2s1 2c1", name, "NXDOMAIN"))
		s.Eventually(10*time.Second, "without a query", s.Answers("2c1", "none.query.dc1", "NXDOMAIN"))
		s.Place("1s1", "db", "10.9.1.1")
		s.Eventually(5*time.Second, "with an instance", s.Answers("2s1 2c1", name, "NOERROR 10.9.1.1"))
	})
}
