package wan

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/test/harness"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// machine is a server of a raft cluster. Machine i of cluster n has the address 10.n.0.i.
type machine struct {
	dc, cluster, i int
	name           string // the default is unique
	id             string // the default is unique
	at             string // another address
	origin         atomic.Int64
	logs           *observer.ObservedLogs
	*Pool
}

func clusterID(n int) string { return fmt.Sprintf("%08d-0000-4000-8000-000000000000", n) }

func (l *lab) boot(m *machine, join ...string) *machine {
	l.t.Helper()
	c := l.config(m.cluster, m.i, join...)
	c.ChoicesPath = filepath.Join(l.dir, fmt.Sprintf("choices-%d-%d.json", m.cluster, m.i))
	c.Identity.Datacenter, c.Identity.Name = fmt.Sprint("dc", m.dc), fmt.Sprintf("c%dn%d", m.cluster, m.i)
	c.RetryInterval = 5 * time.Second
	if m.name != "" {
		c.Identity.Name = m.name
	}
	if m.id != "" {
		c.Identity.ID = m.id
	}
	if m.at != "" {
		c.Gossip.Bind = netip.MustParseAddrPort(m.at + ":8302")
	}
	core, logs := observer.New(zap.WarnLevel)
	deps := withStubs(Deps{Logger: zap.New(core), Network: l.net.Host(c.Gossip.Bind.Addr().String())})
	c.Identity.Level = capability.Latest
	deps.Cluster = func() (id, origin string) {
		if n := m.origin.Load(); n > 0 {
			origin = clusterID(int(n))
		}
		return clusterID(m.cluster), origin
	}
	p, err := New(c, deps)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { _ = p.Close() })
	if err := p.Open(l.t.Context()); err != nil {
		l.t.Fatal(err)
	}
	m.Pool, m.logs, l.pools[ip(m.cluster, m.i)] = p, logs, p
	p.Go(l.drain(p))
	return m
}

// dc2 returns the numbers of the clusters whose servers m would call for dc2.
func (m *machine) dc2() (clusters []int) {
	for _, sv := range m.RemoteServers() {
		var n int
		if _, _ = fmt.Sscanf(sv.Cluster, "%8d", &n); sv.Datacenter == "dc2" && !slices.Contains(clusters, n) {
			clusters = append(clusters, n)
		}
	}
	return clusters
}

// TestFormerNameIsNoServer renames a server, and moves it later. The router knows servers by their ID.
func TestFormerNameIsNoServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		defer l.close()
		hub := l.boot(&machine{dc: 1, cluster: 1, i: 1})
		for _, m := range []*machine{{name: "old"}, {name: "new"}, {name: "new", at: "10.2.9.9"}} {
			m.dc, m.cluster, m.i = 2, 2, 1
			l.boot(m, ip(1, 1))
			time.Sleep(3 * time.Minute)
			if got := hub.RemoteServers(); len(got) != 1 || got[0].Name != m.name+".dc2" || got[0].Failed {
				t.Errorf("the servers of dc2 are %+v, want %s", got, m.name)
			}
			_ = m.Close()
		}
	})
}

// rivalry has dc1 (cluster 1), dc2 (cluster 2, with two servers) and dc3 (cluster 3), and a second dc2 (cluster 9) that is off.
type rivalry struct {
	*lab
	hub, third    *machine
	known, clones []*machine
}

func withRivalry(t *testing.T, test func(r *rivalry)) {
	for _, same := range []string{"nothing", "names", "names and IDs"} {
		t.Run("same "+same, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				r := &rivalry{lab: newLab(t)}
				defer r.close()
				r.hub = r.boot(&machine{dc: 1, cluster: 1, i: 1})
				r.third = r.boot(&machine{dc: 3, cluster: 3, i: 1}, ip(1, 1))
				for i := 1; i <= 2; i++ {
					known, clone := r.boot(&machine{dc: 2, cluster: 2, i: i}, ip(1, 1)), &machine{dc: 2, cluster: 9, i: i}
					if same != "nothing" {
						clone.name = known.cfg.Identity.Name
					}
					if same == "names and IDs" {
						clone.id = known.cfg.Identity.ID
					}
					r.known, r.clones = append(r.known, known), append(r.clones, clone)
				}
				time.Sleep(15 * time.Second)
				r.want("at first", 2, 0)
				test(r)
			})
		})
	}
}

func (r *rivalry) start(machines ...*machine) {
	for _, m := range machines {
		r.boot(m, ip(1, 1))
	}
}

func (r *rivalry) halt(machines ...*machine) {
	for _, m := range machines {
		if err := m.Close(); err != nil {
			r.t.Fatal(err)
		}
	}
}

// want checks the cluster that dc1, dc3 and the other machines use for dc2, and their problems unless that number is -1.
func (r *rivalry) want(when string, cluster, problems int, others ...*machine) {
	r.t.Helper()
	for _, m := range append(others, r.hub, r.third) {
		if got := m.dc2(); !slices.Equal(got, []int{cluster}) || (problems >= 0 && len(m.Problems()) != problems) {
			r.t.Errorf("%s: %s uses the clusters %v and reports %v, want cluster %d and %d problems",
				when, m.cfg.name(), got, m.Problems(), cluster, problems)
		}
	}
}

// keeps is like want for each second of a period, without the problems.
func (r *rivalry) keeps(when string, cluster int, period time.Duration, others ...*machine) {
	r.t.Helper()
	for end := time.Now().Add(period); time.Now().Before(end) && !r.t.Failed(); time.Sleep(time.Second) {
		r.want(when, cluster, -1, others...)
	}
}

// members checks that the live members of dc2 at the hub include both servers of a cluster.
func (r *rivalry) members(when string, cluster int) {
	r.t.Helper()
	live := slices.DeleteFunc(r.hub.Members(), func(m gossip.AgentMember) bool {
		return m.Status != gossip.StatusAlive || m.Server.Cluster != clusterID(cluster) || m.Addr.As4()[1] != byte(cluster)
	})
	if len(live) != 2 {
		r.t.Errorf("%s: cluster %d has %d live members: %+v", when, cluster, len(live), r.hub.Members())
	}
}

func TestKnownClusterStays(t *testing.T) {
	harness.Heavy(t)
	withRivalry(t, func(r *rivalry) {
		r.start(r.clones...)
		r.keeps("beside the clone", 2, 90*time.Second)
		r.want("beside the clone", 2, 1)
		for _, m := range slices.Concat([]*machine{r.hub, r.third}, r.known, r.clones) {
			if n := m.logs.FilterMessageSnippet("two clusters").Len(); n != 1 || len(m.Problems()) != 1 {
				r.t.Errorf("%s at %s has logged %d lines, and reports %v", m.cfg.name(), m.Advertised(), n, m.Problems())
			}
		}
		if own := r.clones[0].Datacenters()[0]; own.Alive > 2 {
			r.t.Errorf("the clone counts %d servers as its own", own.Alive)
		}
		r.halt(r.known...)
		r.keeps("the known cluster is down", 2, 3*time.Minute)
		r.halt(r.hub, r.third)
		r.start(r.hub, r.third)
		r.keeps("after restarts", 2, 2*time.Minute)
		fresh := r.boot(&machine{dc: 1, cluster: 1, i: 2}, ip(1, 1))
		time.Sleep(10 * time.Second)
		r.keeps("with a new server", 2, 2*time.Minute, fresh)
		r.want("with a new server", 2, 1, fresh)
		r.start(r.known...)
		time.Sleep(10 * time.Second)
		r.members("the known cluster is back", 2)
		for _, m := range r.clones {
			if err := m.Leave(r.t.Context()); err != nil {
				r.t.Fatal(err)
			}
			r.members("a clone has left", 2)
			r.halt(m)
		}
		r.keeps("the clone has left", 2, excludedLife+2*time.Minute, fresh)
		r.want("the clone has left", 2, 0, fresh)
	})
}

// A new server that has never seen the known cluster alive refuses the clone, although no other server is left to say so.
func TestNewServerInheritsChoice(t *testing.T) {
	withRivalry(t, func(r *rivalry) {
		r.halt(r.known...)
		time.Sleep(3 * time.Minute)
		fresh := r.boot(&machine{dc: 1, cluster: 1, i: 2}, ip(1, 1))
		time.Sleep(15 * time.Second)
		r.halt(r.hub, r.third)
		for _, m := range r.clones {
			r.boot(m, ip(1, 2))
		}
		time.Sleep(15 * time.Second)
		if !slices.Equal(fresh.dc2(), []int{2}) || len(fresh.Problems()) != 1 {
			r.t.Errorf("uses %v and reports %v", fresh.dc2(), fresh.Problems())
		}
	})
}

// A datacenter that meets the clone first follows the others as soon as it meets them.
func TestEarliestChoiceWins(t *testing.T) {
	harness.Heavy(t)
	withRivalry(t, func(r *rivalry) {
		for _, m := range r.clones {
			r.boot(m, ip(4, 1))
		}
		late := r.boot(&machine{dc: 4, cluster: 4, i: 1})
		time.Sleep(15 * time.Second)
		if _, err := late.Join(r.t.Context(), []string{ip(1, 1)}); err != nil {
			r.t.Fatal(err)
		}
		r.keeps("after the join", 2, 3*time.Minute)
		r.want("after the join", 2, 1, late)
	})
}

func TestAcceptCluster(t *testing.T) {
	harness.Heavy(t)
	for _, running := range []bool{true, false} {
		t.Run(fmt.Sprint("known cluster runs=", running), func(t *testing.T) {
			withRivalry(t, func(r *rivalry) {
				if !running {
					r.halt(r.known...)
					time.Sleep(2 * time.Minute)
				}
				r.start(r.clones...)
				time.Sleep(70 * time.Second)
				if _, ok := r.hub.Successor("dc2"); ok == running {
					r.t.Errorf("Successor reports %t", ok)
				}
				away := r.boot(&machine{dc: 4, cluster: 4, i: 1}, ip(1, 1))
				time.Sleep(15 * time.Second)
				r.halt(away)
				for _, m := range []*machine{r.third, r.third, r.hub} { // repeating it changes nothing
					if got, err := m.AcceptCluster("dc2"); got != clusterID(9) || err != nil {
						r.t.Errorf("accepted %s, %v", got, err)
					}
					time.Sleep(3 * time.Second)
					r.want("accepted", 9, -1)
				}
				r.keeps("accepted", 9, 20*time.Second)
				r.members("accepted", 9)
				r.start(away)
				if !running {
					r.start(r.known...)
				}
				r.keeps("the replaced cluster runs", 9, 3*time.Minute)
				r.want("the replaced cluster runs", 9, 1, away)
				r.members("the replaced cluster runs", 9)

				r.halt(r.clones...)
				time.Sleep(3 * time.Minute)
				if got, err := r.hub.AcceptCluster("dc2"); got != clusterID(2) || err != nil {
					r.t.Errorf("going back gave %s, %v", got, err)
				}
				time.Sleep(20 * time.Second)
				r.want("gone back", 2, -1, away)
				r.members("gone back", 2)
			})
		})
	}
}

func TestAcceptOneOfSeveral(t *testing.T) {
	withRivalry(t, func(r *rivalry) {
		r.start(r.clones[0], &machine{dc: 2, cluster: 8, i: 1})
		time.Sleep(10 * time.Second)
		if _, err := r.hub.AcceptCluster("dc2"); !errors.Is(err, fault.Conflict) || !strings.Contains(err.Error(), ip(8, 1)) {
			r.t.Errorf("got %v", err)
		}
		r.want("refused", 2, 2)
	})
}

func TestRestoredCluster(t *testing.T) {
	harness.Heavy(t)
	withRivalry(t, func(r *rivalry) {
		for _, m := range r.clones {
			m.origin.Store(2)
		}
		r.start(r.clones...)
		r.keeps("beside its copy", 2, 20*time.Second)
		r.halt(r.hub, r.third)
		r.start(r.hub, r.third)
		r.keeps("after restarts", 2, 3*time.Minute)
		r.want("after restarts", 2, 1)
		r.halt(r.known...)
		time.Sleep(2 * time.Minute)
		r.want("restored", 9, 0)
		r.members("restored", 9)
	})
}

func TestRestoreIntoRival(t *testing.T) {
	withRivalry(t, func(r *rivalry) {
		r.halt(r.known...)
		r.start(r.clones...)
		r.keeps("awaiting a restore", 2, 3*time.Minute)
		for _, m := range r.clones {
			m.origin.Store(2)
		}
		time.Sleep(15 * time.Second)
		r.want("restored", 9, 0)
		r.members("restored", 9)
	})
}

// A cluster on the known servers' names and addresses is the rebuilt datacenter. Its backup may still be restored elsewhere.
func TestRebuiltInPlace(t *testing.T) {
	withRivalry(t, func(r *rivalry) {
		r.halt(r.known...)
		time.Sleep(2 * time.Minute)
		var rebuilt []*machine
		for i, m := range r.known {
			rebuilt = append(rebuilt, &machine{dc: 2, cluster: 8, i: i + 1, name: m.cfg.Identity.Name, id: r.clones[i].id, at: ip(2, i+1)})
		}
		r.start(rebuilt...)
		time.Sleep(10 * time.Second)
		r.want("rebuilt", 8, 0)
		r.halt(rebuilt...)
		for _, m := range r.clones {
			m.origin.Store(2)
		}
		r.start(r.clones...)
		time.Sleep(2 * time.Minute)
		r.want("restored", 9, 0)
	})
}

// A placeholder address says nothing about the machine.
func TestPlaceholderIsNoPlace(t *testing.T) {
	at := netip.MustParseAddrPort("[100::1]:8302")
	c := choice{Cluster: clusterID(2), Origin: clusterID(2), Rank: -1, Servers: map[string]serverRecord{"n1.dc2": {"id", at}}}
	clone := clusterServer{remoteServer: remoteServer{Name: "n1.dc2", ID: "id", Addr: at, pooled: gossip.StatusAlive}, Cluster: clusterID(9)}
	if got := c.decide([]clusterServer{clone}, false); got.Cluster != c.Cluster || !c.clashes(clone) {
		t.Errorf("chose %+v; the clone clashes: %t", got, c.clashes(clone))
	}
}

// The name is free when the datacenter has left or was removed, also for dc3, which misses that.
func TestNameIsFreeAgain(t *testing.T) {
	for _, end := range []string{"leave", "forget"} {
		t.Run(end, func(t *testing.T) {
			withRivalry(t, func(r *rivalry) {
				r.halt(r.third)
				var err error
				if end == "leave" {
					err = errors.Join(r.known[0].Leave(r.t.Context()), r.known[1].Leave(r.t.Context()))
				}
				r.halt(r.known...)
				time.Sleep(3 * time.Minute)
				if end == "forget" {
					err = r.hub.RemoveDatacenter("dc2", false)
				}
				time.Sleep(time.Minute)
				r.start(r.clones...)
				_, joinErr := r.hub.Join(r.t.Context(), []string{ip(9, 1)})
				if err = errors.Join(err, joinErr); err != nil {
					r.t.Fatal(err)
				}
				r.start(r.third)
				time.Sleep(time.Minute)
				r.want("the new cluster", 9, 0)
			})
		})
	}
}

func TestDamagedChoicesAndTags(t *testing.T) {
	withRivalry(t, func(r *rivalry) {
		r.halt(r.hub)
		if err := os.WriteFile(r.hub.cfg.ChoicesPath, []byte("{"), 0o600); err != nil {
			r.t.Fatal(err)
		}
		r.start(r.hub)
		for _, bad := range []string{",,,,", "dc2,nine,,zzzzzzzzz,", "dc2," + clusterID(9), "dc2," + clusterID(9) + ",,zzzzzzzzzzzz,"} {
			tags := r.third.cfg.gossip().Tags
			tags[tagChosen] = bad
			if err := r.third.SetTags(tags); err != nil {
				r.t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			r.want(bad, 2, 0)
		}
		if r.hub.logs.FilterMessageSnippet("saved clusters").Len() != 1 {
			r.t.Errorf("logged %v", r.hub.logs.All())
		}
	})
}

// A restored cluster is used however the known one was chosen, also while dc3 still announces the known one.
func TestRestoredAfterReplacement(t *testing.T) {
	server := func(cluster, origin int) []clusterServer {
		s := remoteServer{Name: "n1.dc2", Addr: netip.MustParseAddrPort("10.2.0.1:8302"), Level: capability.Federation}
		s.pooled = gossip.StatusAlive
		return []clusterServer{{s, clusterID(cluster), clusterID(origin)}}
	}
	told := func(c choice) choice {
		a, _ := parseAnnouncement(announcement{choice: c, datacenter: "dc2"}.String())
		return a.choice
	}
	for how, replace := range map[string]func(choice) choice{
		"met first": func(choice) choice { return choice{}.decide(server(8, 8), false) },
		"accepted": func(c choice) choice {
			return choice{Cluster: clusterID(8), Origin: clusterID(8), Rank: c.nextRank(), Replaced: c.Cluster}
		},
		"rebuilt in place":    func(c choice) choice { return c.withServers(server(2, 2), nil).decide(server(8, 8), false) },
		"joined after an end": func(c choice) choice { return c.end().decide(server(8, 8), false) },
		"restored into": func(c choice) choice {
			return c.end().decide(server(8, 8), false).decide(server(8, 2), false)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			first := choice{}.decide(server(2, 2), false)
			time.Sleep(time.Minute)
			known := replace(first)
			time.Sleep(5 * time.Second)
			third := replace(first)
			time.Sleep(time.Minute)
			hub := known.decide(server(9, 8), false)
			for who, c := range map[string]choice{"the hub": hub, "a new server": choice{}.adopt(told(hub))} {
				for range 3 {
					time.Sleep(time.Second)
					c = c.adopt(told(known)).adopt(told(third)).decide(server(9, 8), false)
				}
				if c.Cluster != clusterID(9) || (who == "the hub" && c.Replaced != known.Replaced) {
					t.Errorf("%s: %s chose %+v", how, who, c)
				}
				// An operator goes back. The news takes a second, in which dc3 is heard once more.
				back := choice{Cluster: clusterID(8), Origin: clusterID(8), Rank: hub.nextRank()}
				time.Sleep(time.Second)
				c = c.adopt(told(third)).decide(server(9, 8), false)
				if c = c.adopt(told(back)).decide(server(9, 8), false); c.Cluster != clusterID(8) {
					t.Errorf("%s: after accept, %s chose %+v", how, who, c)
				}
			}
		})
	}
}

func TestRestoredAfterAccept(t *testing.T) {
	harness.Heavy(t)
	withRivalry(t, func(r *rivalry) {
		r.halt(r.known...)
		r.start(r.clones...)
		time.Sleep(2 * time.Minute)
		if _, err := r.hub.AcceptCluster("dc2"); err != nil {
			r.t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		r.want("accepted", 9, -1)
		r.halt(r.clones...)
		for _, m := range r.clones {
			restored := &machine{dc: 2, cluster: 8, i: m.i, name: m.name, id: m.id}
			restored.origin.Store(9)
			r.start(restored)
		}
		time.Sleep(2 * time.Minute)
		r.want("restored", 8, 0)
		r.members("restored", 8)
	})
}

// The messages of a rival outlive it. Accepting it would replace the running cluster by a dead one.
func TestStoppedRivalIsNotAccepted(t *testing.T) {
	withRivalry(t, func(r *rivalry) {
		r.start(r.clones...)
		time.Sleep(10 * time.Second)
		r.want("beside the clone", 2, 1)
		r.halt(r.clones...)
		if r.clones[0].name == "" { // the pool has to find its members dead
			time.Sleep(rumorLife)
		}
		time.Sleep(10 * time.Second)
		r.want("the clone has stopped", 2, 0)
		if got, err := r.third.AcceptCluster("dc2"); got != clusterID(2) || err != nil {
			r.t.Errorf("accepted %s, %v", got, err)
		}
		r.start(r.clones...)
		time.Sleep(10 * time.Second)
		r.want("the clone is back", 2, 1)
	})
}

// Gossip replays old events to a new server. A report from before its start does not show that a rival is running.
func TestReplayedReportOfRival(t *testing.T) {
	withRivalry(t, func(r *rivalry) {
		stopped := clusterServer{Cluster: clusterID(9), remoteServer: remoteServer{
			Name: r.known[0].cfg.name(), ID: clusterID(99), Datacenter: "dc2", Addr: netip.MustParseAddrPort("10.9.0.1:8302"), Port: 8300,
		}}
		for want, seen := range []time.Time{r.hub.opened.Add(-time.Minute), time.Now()} {
			stopped.Seen = seen
			payload, err := json.Marshal(excludedReport{stopped, answering})
			if err != nil {
				r.t.Fatal(err)
			}
			r.hub.receiveExcluded(payload)
			<-time.After(10 * time.Second)
			if got := r.hub.Problems(); len(got) != want {
				r.t.Errorf("after a report from %v, the problems are %v, want %d", seen, got, want)
			}
		}
	})
}

func TestFormerTagsAtSuccessorsAddress(t *testing.T) {
	for owner, want := range map[string]bool{"former": true, "successor": false} {
		p, addr := &Pool{choices: newChoices(Config{})}, netip.AddrPortFrom(gossip.Placeholder("dc2", owner), 8302)
		p.noteExcluded(clusterServer{remoteServer: remoteServer{Name: "n1.dc2", ID: "former", Datacenter: "dc2", Addr: addr}, Cluster: clusterID(9)}, true)
		if got := p.isExcluded("former"); got != want {
			t.Errorf("at the address of the %s server, it is tracked as a rival: %t", owner, got)
		}
	}
}

// A rival that answers no probe counts as running when its messages go on.
func TestRivalBehindFirewall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newChoices(Config{})
		clone := clusterServer{remoteServer: remoteServer{Name: "n1.dc2", Datacenter: "dc2"}, Cluster: clusterID(9)}
		k.duplicates = map[string][]clusterServer{"dc2": {clone}}
		for _, want := range []int{0, 0, 1} {
			k.noteExcluded(clone, true)
			k.noteProbe(clone, false)
			if got := k.running("dc2"); len(got) != want {
				t.Errorf("at %v these run: %v", time.Now(), got)
			}
			time.Sleep(excludedRenewal)
		}
	})
}

// A cluster that may not merge with the pool still hears of some members. It must not deny that the others exist.
func TestRefusedClusterIsJoining(t *testing.T) {
	withRivalry(t, func(r *rivalry) {
		r.halt(r.third)
		time.Sleep(3 * time.Minute) // nobody gossips about dc3 any more
		r.start(r.clones...)
		time.Sleep(10 * time.Second)
		for _, m := range r.clones {
			if names := m.DatacenterNames(); m.id == "" && m.name != "" && !m.Joining() && !slices.Contains(names, "dc3") {
				r.t.Errorf("%s takes %v for all datacenters", m.cfg.name(), names)
			}
		}
		if _, err := r.hub.AcceptCluster("dc2"); err != nil {
			r.t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if r.clones[0].Joining() {
			r.t.Error("the accepted cluster is still joining")
		}
	})
}
