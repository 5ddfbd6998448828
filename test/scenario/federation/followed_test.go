package federation_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/agent"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

var followFor = flag.Duration("follow.for", 4*time.Minute, "fake time of TestFollowedUnderFaults")

const recordedWeb = "10.0.0.1 10.0.0.2"

// beside is the cluster dc1 with a client agent, which follows a mock of Consul.
type beside struct {
	*lab.Cluster
	old    *oldConsul
	dc     string // of the mock
	client *lab.Node
}

func followBlock(dc, more string) string {
	return fmt.Sprintf(`-hcl=federation { datacenter %q { consul = [%q, %q], %s } }`, dc, oldIP, oldIP2, more)
}

func newBeside(t *testing.T, dc string, servers int, flags ...string) *beside {
	b := &beside{Cluster: lab.NewCluster(t), dc: dc}
	b.old = newOldConsul(b.Cluster)
	for i := range servers {
		b.Must(b.Start(b.Add(lab.Spec{
			Key: fmt.Sprint("s", i), IP: fmt.Sprint("10.2.0.", i+1), Server: true, Expect: servers, Join: []string{"s0"},
			Flags: append(slices.Clone(flags), followBlock(dc, `token = "first", publish = true`)),
		})))
	}
	b.client = b.Add(lab.Spec{Key: "c", IP: "10.2.0.9", Join: []string{"s0"}, Flags: flags})
	b.Must(b.Start(b.client))
	b.want(time.Minute, "web.service."+dc, recordedWeb)
	return b
}

// bothNames runs a test for a source with the own name and with another one.
func bothNames(t *testing.T, test func(t *testing.T, dc string)) {
	for _, dc := range []string{"dc1", "old"} {
		t.Run(dc, func(t *testing.T) { lab.Bubble(t, func(t *testing.T) { test(t, dc) }) })
	}
}

// addressesOf returns the sorted addresses of a name, followed by "stale" or "failed".
func addressesOf(n *lab.Node, name string) string {
	r := n.Dig(name+".consul.", dns.TypeA)
	out := lab.Addresses(r)
	if r.Rcode == dns.RcodeServerFailure {
		out = append(out, "failed")
	} else if lab.IsStale(r) {
		out = append(out, "stale")
	}
	return strings.Join(slices.Compact(out), " ")
}

// answers looks at whether all agents give an answer.
func (b *beside) answers(name, want string) lab.Look {
	return func() error {
		for _, n := range b.Running(false) {
			if got := addressesOf(n, name); got != want {
				return fmt.Errorf("%s answers %q for %s, want %q", n.Key, got, name, want)
			}
		}
		return nil
	}
}

// want waits until all agents give an answer.
func (b *beside) want(within time.Duration, name, want string) {
	b.T.Helper()
	b.Eventually(within, "the new cluster", b.answers(name, want))
}

// wantThere waits until programs of the old cluster find these addresses.
func (b *beside) wantThere(within time.Duration, service, want string) {
	b.T.Helper()
	b.Eventually(within, "the old cluster", func() error {
		if got := b.old.dig(service); got != want {
			return fmt.Errorf("it has %q for %s, want %q", got, service, want)
		}
		return nil
	})
}

func (b *beside) status() string {
	return fmt.Sprint(rpc.Call(b.T.Context(), b.client.Caller, rpc.FederationStatus, &rpc.FederationStatusRequest{}))
}

func (b *beside) wantProblem(text string) {
	b.T.Helper()
	b.Eventually(15*time.Second, "a problem is reported", func() error {
		if got := b.status(); !strings.Contains(got, text) {
			return fmt.Errorf("the status lacks %q: %s", text, got)
		}
		return nil
	})
}

// reload replaces the servers' federation block.
func (b *beside) reload(block string) {
	b.T.Helper()
	for _, n := range b.Running(true) {
		n.Args[len(n.Args)-1] = block
		s, err := n.Load()
		b.Must(err)
		b.Must(n.Reload(s))
	}
}

func (b *beside) register(service string) {
	b.T.Helper()
	b.Must(b.client.Local.RegisterService(b.T.Context(), &definition.Service{Name: service, Port: 80}, agent.RegisterOptions{}))
}

// always checks a condition each millisecond until stop is called.
func (b *beside) always(what string, ok func() bool) (stop func()) {
	ctx, cancel := context.WithCancel(b.T.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
			if !ok() {
				b.T.Errorf("after %v: not true: %s", time.Since(b.Began), what)
				return
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

// awaitReplication waits until all servers have the leader's log.
func (b *beside) awaitReplication() {
	b.T.Helper()
	b.Eventually(2*time.Second, "the servers catch up", func() error {
		leader := b.Leader()
		if leader == nil {
			return errors.New("no server leads")
		}
		for _, n := range b.Running(true) {
			if got, want := n.Store.Index(), leader.Store.Index(); got < want {
				return fmt.Errorf("%s has the index %d, want %d", n.Key, got, want)
			}
		}
		return nil
	})
}

// TestFollowedUnderFaults changes a service every three seconds, while the source and the servers
// fail. Each answer must be right or stale, and right after the fault.
func TestFollowedUnderFaults(t *testing.T) {
	harness.Heavy(t)
	t.Parallel()
	bothNames(t, func(t *testing.T, dc string) {
		b := newBeside(t, dc, 3)
		random, name := rand.New(rand.NewPCG(1, 2)), "web.service."+dc
		right, stale := 0, 0
		changes := func(count int, mayBeStale bool) {
			for range count {
				i := random.IntN(6)
				if node := fmt.Sprint("m", i); random.IntN(3) == 0 {
					b.old.deregister(oldRequest{Node: node})
				} else {
					b.old.place(node, fmt.Sprint("10.3.0.", i), "web", []string{"passing", "critical"}[random.IntN(2)])
				}
				time.Sleep(3 * time.Second)
				for _, n := range b.Running(false) {
					switch got := addressesOf(n, name); {
					case got == b.old.dig("web"):
						right++
					case mayBeStale && strings.HasPrefix(got, recordedWeb) && strings.HasSuffix(got, " stale"):
						stale++
					default:
						t.Fatalf("after %v %s answers %q, want %q; %s", time.Since(b.Began), n.Key, got, b.old.dig("web"), b.status())
					}
				}
			}
		}
		cut := func() { b.Net.Isolate(oldIP); b.Net.Isolate(oldIP2) }
		faults := []func(){
			cut,
			func() { b.old.refuse("/", 500, "No cluster leader") },
			func() { b.old.refuse("/", 429, "rate limit exceeded") },
			func() { b.Net.Isolate([]string{oldIP, oldIP2}[random.IntN(2)]) },
			b.old.rewind,
			func() { b.Must(b.Kill(b.Leader())) },
			func() { cut(); b.Must(b.Kill(b.Leader())) },
			func() {
				b.old.setFault(func(http.ResponseWriter, *http.Request) bool { time.Sleep(4 * time.Second); return false })
			},
		}
		for round := 0; time.Since(b.Began) < *followFor || round < len(faults); round++ {
			changes(4, false)
			faults[round%len(faults)]()
			changes(2+random.IntN(4), true)
			b.Net.HealAll()
			b.old.setFault(nil)
			for _, n := range b.Nodes {
				if n.Agent == nil {
					b.Must(b.Start(n))
				}
			}
			b.want(20*time.Second, name, b.old.dig("web"))
			b.awaitReplication()
		}
		t.Logf("%v: %d right answers, %d stale", time.Since(b.Began).Round(time.Second), right, stale)
		if stale == 0 {
			t.Error("no fault had an effect")
		}
	})
}

func TestFollowedServiceMoves(t *testing.T) {
	t.Parallel()
	bothNames(t, func(t *testing.T, dc string) {
		b := newBeside(t, dc, 3)
		// Names below "all" are stale while an agent's list of datacenters may be incomplete.
		b.want(lab.Recovery, "web.service.all", recordedWeb)
		b.old.place("c", "10.3.0.1", "db", "passing") // the node has this name on both sides
		b.want(time.Minute, "db.service.any", "10.3.0.1")
		stop := b.always("both sides find db", func() bool {
			return b.old.dig("db") != "" && !slices.ContainsFunc(b.Running(false), func(n *lab.Node) bool {
				return !strings.HasPrefix(addressesOf(n, "db.service.any"), "10.")
			})
		})
		defer stop()
		const both = "10.2.0.9 10.3.0.1"
		b.register("db")
		b.wantThere(15*time.Second, "db", both)
		b.want(time.Second, "db.service.all", both)
		b.old.deregister(oldRequest{Node: "c"})
		b.want(2*time.Second, "db.service.all", "10.2.0.9")
		b.want(0, "c-new-dc1.node."+dc, "") // not read back
		b.old.place("c", "10.3.0.1", "db", "passing")
		b.want(2*time.Second, "db.service.all", both)
		b.Must(b.client.Local.DeregisterService(t.Context(), "db"))
		b.wantThere(time.Second, "db", "10.3.0.1")
		stop()

		b.register("db")
		b.wantThere(time.Second, "db", both)
		b.old.refuse("register", 503, "") // the leader dies before it has removed the entry
		b.Must(b.client.Local.DeregisterService(t.Context(), "db"))
		b.Must(b.Kill(b.Leader()))
		b.old.setFault(nil)
		b.wantThere(10*time.Second, "db", "10.3.0.1")

		b.register("db")
		b.wantThere(10*time.Second, "db", both)
		b.old.deregister(oldRequest{Node: "c-new-dc1"})
		b.wantThere(61*time.Second, "db", both)
		b.wantThere(0, "consul", oldIP)
		b.Must(b.Kill(b.client))
		b.wantThere(time.Minute, "db", "10.3.0.1")
		b.Must(b.Start(b.client))
		b.wantThere(time.Minute, "db", both)
		b.reload(followBlock(dc, "publish = false"))
		b.wantThere(5*time.Second, "db", "10.3.0.1")
		b.reload("-log-level=info")
		b.want(4*time.Minute, "web.service."+dc, "")
	})
}

// TestFollowedUnpublish checks that the status shows no published instances only when the source
// has none: operators then remove the block.
func TestFollowedUnpublish(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		b := newBeside(t, "dc1", 1)
		b.register("db")
		b.wantThere(15*time.Second, "db", "10.2.0.9")
		shows := func(published int, unknown bool) lab.Look {
			return func() error {
				out, err := rpc.Call(t.Context(), b.client.Caller, rpc.FederationStatus, &rpc.FederationStatusRequest{})
				b.Must(err)
				if s := out.Followed[0]; s.Published != published || s.PublishedUnknown != unknown {
					return fmt.Errorf("%+v, want %d published, unknown %t", s, published, unknown)
				}
				return nil
			}
		}
		want := func(published int, unknown bool) {
			t.Helper()
			b.Eventually(15*time.Second, "the status changes", shows(published, unknown))
			b.Consistently(15*time.Second, "the status stays", shows(published, unknown))
		}
		b.old.refuse("nodes", 503, "")
		b.reload(followBlock("dc1", "publish = false"))
		want(0, true)
		b.old.refuse("register", 503, "")
		want(1, false)
		b.wantProblem("publishing: ")
		b.old.setFault(nil)
		want(0, false)
		b.wantThere(0, "db", "")
	})
}

// TestFollowedMachineJoins starts an agent under the name of a followed node.
func TestFollowedMachineJoins(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		b := newBeside(t, "dc1", 1)
		b.old.place("m", "10.3.0.1", "db", "passing")
		b.want(2*time.Second, "db.service", "10.3.0.1")
		stop := b.always("db is found", func() bool { return addressesOf(b.client, "db.service") == "10.3.0.1" })
		defer stop()
		b.Must(b.Start(b.Add(lab.Spec{Key: "m", IP: "10.3.0.1", Join: []string{"s0"}})))
		b.want(15*time.Second, "m-old.node", "10.3.0.1")
		b.Settle()
		stop()
		if _, n, services := b.Leader().Store.State().NodeServices(nil, "m"); n.ID == "" || n.Meta[catalog.MetaFollowed] != "" || len(services) > 0 {
			t.Errorf("the agent's node is %v with %v", n, services)
		}
		b.Must(b.Leave(b.Nodes["m"]))
		b.want(15*time.Second, "m-old.node", "")
		b.want(0, "db.service", "10.3.0.1")
		b.want(0, "consul.service", "10.2.0.1")
	})
}

func TestFollowedReads(t *testing.T) {
	t.Parallel()
	bothNames(t, func(t *testing.T, dc string) {
		const root = "8d1c1b0e-6f0a-4c3e-9a55-000000000001"
		b := newBeside(t, dc, 1,
			fmt.Sprintf(`-hcl=acl { enabled = true, default_policy = "deny", tokens { initial_management = %q, agent = %[1]q, dns = %[1]q } }`, root))
		health := func(token string, after uint64) *rpc.InstancesReply {
			out, err := rpc.Call(t.Context(), b.client.Caller, rpc.HealthService, &rpc.ServiceRequest{
				ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: dc, Token: token}, MinIndex: after}, Service: "web",
			})
			b.Must(err)
			return out
		}
		first := health(root, 0)
		time.AfterFunc(5*time.Second, func() { b.old.deregister(oldRequest{Node: "n3"}) })
		next := health(root, first.Index)
		if len(first.Instances) != 3 || len(next.Instances) != 2 || next.NotModified || len(health("", 0).Instances) > 0 {
			t.Errorf("first %v, then %v, without a token %v", first, next, health("", 0))
		}
		stranger := b.Add(lab.Spec{Key: "stranger", Join: []string{"s0"}, Flags: []string{"-hcl=acl { enabled = true }"}})
		b.Must(b.Start(stranger))
		b.Eventually(time.Minute, "an agent without a token", func() error {
			if got := addressesOf(stranger, "web.service."+dc); got != "" {
				return fmt.Errorf("it gets %q, want nothing", got)
			}
			return nil
		})
		b.Must(b.Leave(stranger))
		if _, err := rpc.Call(t.Context(), b.client.Caller, rpc.KeyGet,
			&rpc.KeyGetRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: dc, Token: root}},
				Key: "k"}); errors.Is(err, fault.Invalid) != (dc == "old") {
			t.Errorf("reading a key: %v", err)
		}
		_, err := rpc.Call(t.Context(), b.client.Caller, rpc.QueryApply, &rpc.QueryApplyRequest{
			Target: rpc.Target{Token: root},
			Query:  &query.Query{Name: "q", Service: query.Service{Service: "web", Failover: query.Failover{NearestN: 1}}},
		})
		b.Must(err)
		b.want(time.Second, "q.query", recordedWeb)
		b.want(time.Second, "n1.node."+dc, "10.0.0.1")

		b.old.refuse("/", 503, "")
		b.Consistently(900*time.Millisecond, "not yet stale", b.answers("web.service."+dc, recordedWeb))
		b.want(1200*time.Millisecond, "web.service."+dc, recordedWeb+" stale")
		b.want(0, "n1.node."+dc, "10.0.0.1 stale")
		b.want(time.Second, "q.query", recordedWeb+" stale")
		for _, n := range b.Running(false) { // names outlive a restart without the source
			b.Must(b.Stop(n))
			b.Must(b.Start(n))
		}
		b.want(30*time.Second, "web.service."+dc, recordedWeb+" stale")
		b.Consistently(30*time.Second, "after the restart", b.answers("web.service."+dc, recordedWeb+" stale"))
		b.old.setFault(nil)
		b.want(10*time.Second, "web.service."+dc, recordedWeb)
	})
}

func TestFollowedBadInput(t *testing.T) {
	t.Parallel()
	answer := func(path, header, body string) func(http.ResponseWriter, *http.Request) bool {
		return func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == path {
				w.Header().Set(header, "true")
				fmt.Fprint(w, body)
			}
			return r.URL.Path == path
		}
	}
	const db = "/v1/health/service/db"
	wake := func(b *beside) { b.old.place("m2", "10.3.0.2", "db", "passing") }
	for name, test := range map[string]func(*beside){
		"403 for one name": func(b *beside) {
			b.old.refuse(db, 403, "Permission denied")
			wake(b)
			b.want(3*time.Second, "db.service", "10.3.0.1 stale")
			b.wantProblem(`service "db": could not read`)
		},
		"hidden by ACLs": func(b *beside) {
			b.old.setFault(answer(db, "X-Consul-Results-Filtered-By-ACLs", "[]"))
			wake(b)
			b.want(3*time.Second, "db.service", "10.3.0.1 stale")
			b.wantProblem("ACLs of the followed datacenter hide")
		},
		"not JSON": func(b *beside) {
			b.old.setFault(answer(db, "X", "<html>"))
			wake(b)
			b.want(3*time.Second, "db.service", "10.3.0.1 stale")
			b.wantProblem("as JSON")
		},
		"older version": func(b *beside) {
			b.old.setFault(answer(db, "X", `[
				{"Node":{"Node":"a","Address":"10.4.0.1"},"Service":{"Service":"db","Tags":null,"ProxyDestination":""},"Checks":null},
				{"Node":{"Node":"b","Address":"10.4.0.2"},"Service":{"ID":"db","Service":"db"},"Checks":[{"CheckID":"c","Status":"unknown"}]}, null]`))
			wake(b)
			b.want(2*time.Second, "db.service", "10.4.0.1")
			b.wantProblem("an instance of the followed datacenter is not imported")
		},
		"token expires": func(b *beside) {
			b.old.setFault(func(w http.ResponseWriter, r *http.Request) bool {
				expired := r.Header.Get("X-Consul-Token") != "second" && r.URL.Path != "/v1/status/leader"
				if expired {
					http.Error(w, "ACL not found", http.StatusForbidden)
				}
				return expired
			})
			wake(b)
			b.want(3*time.Second, "db.service", "10.3.0.1 stale")
			b.wantProblem("the token has expired")
			b.reload(followBlock("dc1", `token = "second"`))
			b.want(time.Second, "db.service", "10.3.0.1 10.3.0.2")
		},
		"slow": func(b *beside) {
			b.old.setFault(func(http.ResponseWriter, *http.Request) bool { time.Sleep(4 * time.Second); return false })
			wake(b)
			b.want(time.Minute, "db.service", "10.3.0.1 10.3.0.2 stale")
			b.wantProblem("needs 4s")
			b.old.setFault(nil)
			b.want(10*time.Second, "db.service", "10.3.0.1 10.3.0.2")
		},
		"429": func(b *beside) {
			b.old.refuse(db, 429, "rate limit exceeded")
			wake(b)
			b.wantProblem("raise the limits")
			time.Sleep(time.Minute) // the period in which requests are counted
			b.old.locked(func() {
				if b.old.requests[db] > 25 {
					b.T.Errorf("%d requests", b.old.requests[db])
				}
			})
		},
		"names of one side": func(b *beside) {
			b.old.place("m", "10.3.0.1", "two\nlines", "passing")
			b.wantProblem(`"two\nlines"`)
			b.register("refused")
			b.register("taken")
			b.wantThere(2*time.Second, "taken", "10.2.0.9")
			b.wantProblem(`publishing "refused"`)
		},
		"two sources": func(b *beside) {
			b.reload(followBlock("dc1", "") + strings.TrimPrefix(followBlock("dc2", ""), "-hcl="))
			b.register("db")
			b.want(5*time.Second, "db.service.dc2", "10.3.0.1")
			b.want(time.Second, "db.service.all", "10.2.0.9 10.3.0.1")
		},
		"many names": func(b *beside) {
			for _, status := range []string{"passing", "critical"} {
				for i := range 130 {
					b.old.place("many", "10.5.0.1", fmt.Sprint("svc", i), status)
				}
				deadline := time.Now().Add(3 * time.Second)
				for i := range 130 {
					b.want(time.Until(deadline), fmt.Sprintf("svc%d.service", i), b.old.dig("svc0"))
				}
			}
			b.old.locked(func() { clear(b.old.requests) })
			before := b.Leader().Store.State().OverviewIndex(nil)
			time.Sleep(10 * time.Second) // the period in which requests are counted
			b.old.locked(func() {
				if pings := b.old.requests["/v1/status/leader"]; b.old.peak > 100 || b.old.peak < 80 ||
					pings != 10 || before != b.Leader().Store.State().OverviewIndex(nil) {
					b.T.Errorf("%d blocking queries, %d pings in 10 s, or a write without a change", b.old.peak, pings)
				}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			lab.Bubble(t, func(t *testing.T) {
				b := newBeside(t, "dc1", 1)
				b.old.place("m", "10.3.0.1", "db", "passing")
				b.want(2*time.Second, "db.service", "10.3.0.1")
				test(b)
				b.want(time.Second, "web.service", recordedWeb)
			})
		})
	}
}
