package federation_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/view"
)

// registerInDC1 registers an instance of a service on a node of its own, in dc1.
func registerInDC1(s *lab.Sites, service string, number int, tag string) {
	s.T.Helper()
	node := &catalog.Node{Name: fmt.Sprintf("host-%d", number), Address: fmt.Sprintf("10.9.%d.%d", number/250, 1+number%250)}
	_, err := rpc.Call(s.T.Context(), s.Nodes["1s1"].Caller, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: catalog.Registration{
		Node: node, Service: &catalog.Service{Name: service, Port: 8000 + number%1000, Tags: []string{tag, "production"}},
	}})
	s.Must(err)
}

// webOfDC1 is the name that users ask for, and webAddress is its answer.
const webOfDC1, webAddress = "web.service.dc1", "10.9.0.1"

// users are the applications of dc2. Each agent asks for a name of dc1 five times a second, and writes there once a second.
type users struct {
	stop  func()
	began time.Time

	mu                                   sync.Mutex
	connected                            map[*lab.Node]bool
	answers, stale, lost, writes, failed int
}

// connectTime is how long an agent may need for its first answer.
const connectTime = 15 * time.Second

func startUsers(s *lab.Sites) *users {
	u := &users{began: time.Now(), connected: map[*lab.Node]bool{}}
	ctx, cancel := context.WithCancel(s.T.Context())
	var wg sync.WaitGroup
	u.stop = func() { cancel(); wg.Wait() }
	every := func(pause time.Duration, do func()) {
		wg.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(pause) {
				do()
			}
		})
	}
	for _, key := range keysOf(s, "2") {
		every(200*time.Millisecond, func() { u.ask(s.T.Context(), s.Nodes[key]) })
		every(time.Second, func() { u.write(s.T.Context(), s.Nodes[key]) })
	}
	return u
}

func (u *users) ask(ctx context.Context, n *lab.Node) {
	web, st, err := n.Views.Service(ctx, "dc1", "web")
	u.mu.Lock()
	defer u.mu.Unlock()
	if st.Lost {
		u.lost++
	}
	if err != nil && !u.connected[n] && time.Since(u.began) < connectTime {
		return
	}
	u.connected[n] = true
	u.answers++
	if web == nil || st.Stale {
		u.stale++
	}
}

func (u *users) write(ctx context.Context, n *lab.Node) {
	u.mu.Lock()
	connected := u.connected[n]
	u.mu.Unlock()
	if !connected {
		return
	}
	in := &rpc.RegisterRequest{Registration: catalog.Registration{Node: &catalog.Node{Name: "from-" + n.Key, Address: "10.8.0.1"}}}
	in.Datacenter = "dc1"
	_, err := rpc.Call(ctx, n.Caller, rpc.CatalogRegister, in)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.writes++
	if err != nil {
		u.failed++
	}
}

// judge stops the users. It fails if more than the given percentage of their answers was stale or missing.
func (u *users) judge(t *testing.T, stale int) {
	t.Helper()
	u.stop()
	t.Logf("%d of %d answers stale, %d lost; %d of %d writes failed", u.stale, u.answers, u.lost, u.failed, u.writes)
	if u.answers == 0 || u.stale*100 > u.answers*stale || u.lost > 0 || u.failed*100 > u.writes {
		t.Errorf("want at most %d %% of the answers stale, none lost, and at most 1 %% of the writes failed", stale)
	}
}

func keysOf(s *lab.Sites, prefix string) (keys []string) {
	for _, key := range s.Order {
		if strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	return keys
}

// haveCopies returns a Look at whether the servers of dc2 have a current full copy of dc1 with at least so many names.
func haveCopies(s *lab.Sites, names int) lab.Look {
	return s.Each(strings.Join(keysOf(s, "2s"), " "), func(n *lab.Node) error {
		if st, _ := n.Views.Stats("dc1"); st.Full.State != view.FullCurrent || st.Full.Names < names {
			return fmt.Errorf("the full copy is %+v", st.Full)
		}
		return nil
	})
}

const largeCatalog = 3000 // instances

// withLargeCatalog fills dc1 with instances of so many services, and starts dc2 at the end of a path.
func withLargeCatalog(t *testing.T, keys string, services int, path lab.Path, test func(*lab.Sites)) {
	lab.Bubble(t, func(t *testing.T) {
		s := lab.NewLinks(t, keys, nil)
		s.Path("1", "2", path)
		s.Up("1s1")
		s.Settle()
		registerInDC1(s, "web", 0, "v1")
		registerAll(s, services, "v1")
		s.Up(keysOf(s, "2")...)
		test(s)
	})
}

func registerAll(s *lab.Sites, services int, tag string) {
	for i := range largeCatalog {
		registerInDC1(s, fmt.Sprintf("app-%d", i%services), 1+i, tag)
	}
}

// awaitWithUsers runs the users until the looks hold, and judges their answers.
func awaitWithUsers(s *lab.Sites, limit time.Duration, stale int, what string, looks ...lab.Look) {
	s.T.Helper()
	began, u := time.Now(), startUsers(s)
	defer u.judge(s.T, stale)
	s.Eventually(limit, what, looks...)
	s.T.Logf("%s took %v of at most %v", what, time.Since(began).Round(time.Second), limit.Round(time.Second))
}

// hasLargeService returns a Look at whether the client agent of dc2 has all instances of app-0 with the tag.
func hasLargeService(s *lab.Sites, tag string) lab.Look {
	return func() error {
		app, st, err := s.Nodes["2c1"].Views.Service(s.T.Context(), "dc1", "app-0")
		lacks := func(i *catalog.Instance) bool { return !slices.Contains(i.Service.Tags, tag) }
		if app == nil || st.Stale || len(app.Instances) != largeCatalog || slices.ContainsFunc(app.Instances, lacks) {
			return fmt.Errorf("app-0 is incomplete: %+v, %v", st, err)
		}
		return nil
	}
}

// TestCatalogOnNarrowPath checks G18 with a large catalog. A run on a wide path first counts the bytes of one copy.
func TestCatalogOnNarrowPath(t *testing.T) {
	harness.Long(t, "thousands of registrations")
	const small, services = "1s1 2s1 2c1", 300
	var bytes int64
	withLargeCatalog(t, small, services, lab.Path{RoundTrip: lab.Narrow().RoundTrip}, func(s *lab.Sites) {
		awaitWithUsers(s, time.Minute, 0, "the copy on a wide path", haveCopies(s, largeCatalog))
		bytes = s.Net.Counters(s.Nodes["1s1"].IP, s.Nodes["2s1"].IP).StreamBytes
	})
	limit := func(copies int64) time.Duration {
		return 2*time.Duration(copies*bytes)*8*time.Second/time.Duration(lab.Narrow().Rate) + 5*time.Second
	}
	t.Run("many services", func(t *testing.T) {
		withLargeCatalog(t, small, services, lab.Narrow(), func(s *lab.Sites) {
			awaitWithUsers(s, limit(1), 2, "the copy", haveCopies(s, largeCatalog))
		})
	})
	t.Run("one service in use", func(t *testing.T) {
		withLargeCatalog(t, small, 1, lab.Narrow(), func(s *lab.Sites) {
			awaitWithUsers(s, limit(1), 2, "the copy", haveCopies(s, largeCatalog), hasLargeService(s, "v1"))
			registerAll(s, 1, "v2")
			awaitWithUsers(s, limit(1), 2, "a rollout", haveCopies(s, largeCatalog), hasLargeService(s, "v2"))
		})
	})
	t.Run("three servers", func(t *testing.T) { // each of them loads its own copy
		withLargeCatalog(t, "1s1 2s1 2s2 2s3 2c1", services, lab.Narrow(), func(s *lab.Sites) {
			awaitWithUsers(s, limit(3), 2, "the copies", haveCopies(s, largeCatalog))
		})
	})
	t.Run("also far", func(t *testing.T) { // the losses limit the rate, not the line
		path := lab.Narrow()
		path.RoundTrip, path.Loss = lab.Far().RoundTrip, lab.Far().Loss
		withLargeCatalog(t, small, services, path, func(s *lab.Sites) {
			awaitWithUsers(s, 3*time.Minute, 10, "the copy", haveCopies(s, largeCatalog))
		})
	})
}

// TestNamesOnFarPath checks G18 and R3 with a round trip of 700 ms and 2 % loss.
func TestNamesOnFarPath(t *testing.T) {
	for name, keys := range map[string]string{"one server": "1s1 2s1 2c1", "three servers": "1s1 1s2 1s3 2s1 2s2 2s3 2c1"} {
		t.Run(name, func(t *testing.T) {
			if strings.Contains(keys, "s2") {
				harness.Long(t, "seven agents for minutes of fake time")
			}
			lab.Bubble(t, func(t *testing.T) {
				s := lab.NewLinks(t, keys, nil)
				s.Path("1", "2", lab.Far())
				s.Up(keysOf(s, "1")...)
				s.Settle()
				registerInDC1(s, "web", 0, "v1")
				for i := range 10 {
					registerInDC1(s, fmt.Sprintf("app-%d", i), 0, "v1")
				}
				s.Up(keysOf(s, "2")...)
				u := startUsers(s)
				time.Sleep(harness.Size(time.Minute, 5*time.Minute))
				u.judge(t, 4)

				s.Eventually(time.Minute, "the copies", haveCopies(s, 10))
				for i := range 10 {
					if got, _ := s.Ask("2c1", fmt.Sprintf("app-%d.service.dc1", i)); !strings.Contains(got, webAddress) {
						t.Errorf("the first lookup of app-%d gives %q, want %s", i, got, webAddress)
					}
				}
				all := strings.Join(keysOf(s, "2"), " ")
				for _, cut := range []time.Duration{3 * time.Second, 8 * time.Second, 40 * time.Second} {
					s.Sever("1", "2")
					time.Sleep(cut)
					s.Mend("1", "2")
					began := time.Now()
					s.Eventually(15*time.Second, fmt.Sprintf("after a cut of %v", cut), s.Answers(all, webOfDC1, "NOERROR "+webAddress))
					t.Logf("current %v after a cut of %v", time.Since(began), cut)
					time.Sleep(20 * time.Second)
				}
			})
		})
	}
}

// TestNameComesAndGoesOnFarPath checks that agents which keep asking for a far name always get an answer (R3).
func TestNameComesAndGoesOnFarPath(t *testing.T) {
	lab.Bubble(t, func(t *testing.T) {
		s := lab.NewLinks(t, "1s1 2s1 2c1", nil)
		s.Path("1", "2", lab.Path{RoundTrip: lab.Far().RoundTrip})
		s.Launch()
		s.Eventually(time.Minute, "the copy", haveCopies(s, 1), s.Answers("2c1", webOfDC1, "NXDOMAIN"))
		var wg sync.WaitGroup
		defer wg.Wait()
		const rounds, longest = 20, 3 * time.Second
		end := time.Now().Add(rounds * longest)
		for i, key := range []string{"2c1", "2c1", "2s1"} {
			wg.Go(func() {
				for ; time.Now().Before(end); time.Sleep(time.Duration(130+i*310) * time.Millisecond) {
					if _, _, err := s.Nodes[key].Views.Service(t.Context(), "dc1", "web"); err != nil {
						t.Errorf("%s at %v before the end: %v", key, time.Until(end), err)
					}
				}
			})
		}
		for i := range rounds {
			registerInDC1(s, "web", 0, "v1")
			time.Sleep(longest / 3)
			gone := &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: "host-0"}}
			_, err := rpc.Call(t.Context(), s.Nodes["1s1"].Caller, rpc.CatalogDeregister, gone)
			s.Must(err)
			time.Sleep(longest*2/3 - time.Duration(i)*70*time.Millisecond)
		}
	})
}
