package wan

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"

	"consul.internal/gossip"
	"consul.internal/model/capability"
	"consul.internal/test/harness"
)

// This file searches the choices of three servers among three clusters of one name, each with one server.
//
// In a step, one chooser sees any set of clusters alive, which covers failures, returns and partitions. It may have just restarted, may
// hear another chooser's choice, or may get an operator's command. The cluster x is the original. The clusters y and z are restored or
// empty, on the machine of x or on their own.

// chooser is a choice in comparable form.
type chooser struct {
	Cluster, Origin, Before, Replaced string
	Rank, Restored                    int64
	Seated                            bool // Servers has the cluster's server
}

type choosers [3]chooser

// rivals are the servers of the clusters x, y and z.
type rivals [3]clusterServer

func rival(cluster, origin string, machine byte) clusterServer {
	addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, machine}), DefaultPort)
	return clusterServer{remoteServer{Name: string(machine), ID: cluster, Addr: addr, Level: capability.Latest}, cluster, origin}
}

// pools returns each list of members that a chooser can have. A machine is listed with one of its clusters.
func (r rivals) pools() (all [][]clusterServer) {
	all = [][]clusterServer{nil}
	for _, s := range r {
		var next [][]clusterServer
		for _, pool := range all {
			others := slices.DeleteFunc(slices.Clone(pool), func(o clusterServer) bool { return o.Name == s.Name })
			if len(others) < len(pool) {
				next = append(next, pool)
			}
			for _, s.pooled = range []gossip.Status{gossip.StatusAlive, gossip.StatusFailed} {
				next = append(next, append(slices.Clone(others), s))
			}
		}
		slices.SortFunc(next, func(a, b []clusterServer) int { return cmp.Compare(describe(a), describe(b)) })
		all = slices.CompactFunc(next, slices.Equal)
	}
	return all
}

func describe(pool []clusterServer) (text string) {
	for _, s := range pool {
		text += fmt.Sprintf("%s %v; ", s.Cluster, s.pooled)
	}
	return text
}

func (r rivals) choice(o chooser) choice {
	c := choice{Cluster: o.Cluster, Origin: o.Origin, Before: o.Before, Replaced: o.Replaced, Rank: o.Rank, Restored: o.Restored}
	if o.Seated {
		s := r[o.Cluster[0]-'x']
		c.Servers = map[string]serverRecord{s.Name: {s.ID, s.Addr}}
	}
	return c
}

// step does what choices.update does.
func step(c choice, pool []clusterServer, starting bool, heard ...chooser) chooser {
	var announced []announcement
	for _, o := range heard {
		if o.Cluster != "" {
			chosen := choice{Cluster: o.Cluster, Origin: o.Origin, Rank: o.Rank, Restored: o.Restored}
			announced = append(announced, announcement{choice: chosen, replaced: shortID(o.Replaced)})
		}
	}
	c = c.next(pool, starting, announced...).withServers(pool, func(string) bool { return false })
	return chooser{c.Cluster, c.Origin, c.Before, c.Replaced, c.Rank, c.Restored, len(c.Servers) > 0}
}

// earlier replaces the times in the ranks by their order, so that the present is later than all of them. It keeps the small amounts by
// which switches have lowered a rank.
func (all choosers) earlier() choosers {
	const second = 1000
	timeOf := func(rank int64) int64 { return (max(rank, -rank) + second/2) / second }
	times := []int64{0}
	for _, o := range all {
		times = append(times, timeOf(o.Rank), timeOf(o.Restored))
	}
	slices.Sort(times)
	times = slices.Compact(times)
	for i := range all {
		for _, rank := range []*int64{&all[i].Rank, &all[i].Restored} {
			*rank += int64(cmp.Compare(*rank, 0)) * (int64(slices.Index(times, timeOf(*rank))) - timeOf(*rank)) * second
		}
	}
	return all
}

// sorted makes states equal that differ only in the order of the choosers.
func (all choosers) sorted() choosers {
	slices.SortFunc(all[:], func(a, b chooser) int {
		return cmp.Or(cmp.Compare(a.Rank, b.Rank), cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Restored, b.Restored),
			cmp.Compare(a.Replaced, b.Replaced), cmp.Compare(a.Before, b.Before))
	})
	return all
}

// moves returns what the chooser i can become in one step.
func (r rivals) moves(t *testing.T, all choosers, i int, pool []clusterServer) (moves []chooser) {
	c := r.choice(all[i])
	for _, starting := range []bool{false, true} {
		alone := step(c, pool, starting)
		if c.running(pool) && alone.Cluster != c.Cluster {
			t.Fatalf("with %s%+v leaves its live cluster by itself, for %+v", describe(pool), all[i], alone)
		}
		moves = append(moves, alone, step(c, pool, starting, all[(i+1)%3]), step(c, pool, starting, all[(i+2)%3]))
	}
	for _, s := range pool {
		if s.alive() && c.duplicate(s) {
			moves = append(moves, step(c.accept(s), pool, false))
		}
	}
	return moves
}

// heal gives all choosers the same pool and each other's choices. It reports whether they come to rest on one cluster.
func (r rivals) heal(all choosers, pool []clusterServer) (_ choosers, agree bool) {
	const rounds = 10
	for range rounds {
		before := all
		for i := range all {
			all[i] = step(r.choice(all[i]), pool, false, all[(i+1)%3], all[(i+2)%3])
			all = all.earlier()
		}
		if all == before {
			return all, all[0].Cluster == all[1].Cluster && all[1].Cluster == all[2].Cluster
		}
	}
	return all, false
}

func (r rivals) search(t *testing.T, depth int) {
	first := chooser{Cluster: "x", Origin: "x", Rank: -1000, Seated: true}
	level := []choosers{{}, {first, first, first}}
	from, pools := map[choosers]choosers{level[0]: level[0], level[1]: level[1]}, r.pools()
	for steps := range depth + 1 {
		var next []choosers
		for _, all := range level {
			for _, pool := range pools {
				if healed, agree := r.heal(all, pool); !agree {
					for at := all; from[at] != at; at = from[at] {
						t.Logf("%+v\nfollows from", at)
					}
					t.Fatalf("with %sthe choosers end at %+v", describe(pool), healed)
				}
				for i := 0; i < len(all) && steps < depth; i++ {
					for _, moved := range r.moves(t, all, i, pool) {
						after := all
						after[i] = moved
						after = after.earlier().sorted()
						if _, seen := from[after]; !seen {
							from[after], next = all, append(next, after)
						}
					}
				}
			}
		}
		level = next
	}
	t.Logf("%d states within %d steps", len(from), depth)
}

func TestEveryChoice(t *testing.T) {
	kinds := []struct {
		name, origin string
		inPlace      bool
	}{{"restored", "x", false}, {"restored in place", "x", true}, {"rebuilt in place", "", true}, {"unrelated", "", false}}
	for _, y := range kinds {
		for _, z := range kinds {
			r := rivals{rival("x", "", 'a'), rival("y", y.origin, 'b'), rival("z", z.origin, 'c')}
			if y.inPlace {
				r[1] = rival("y", y.origin, 'a')
			}
			if z.inPlace {
				r[2] = rival("z", z.origin, 'a')
			}
			t.Run(y.name+" and "+z.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { r.search(t, harness.Size(3, 5)) })
			})
		}
	}
}
