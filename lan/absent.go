package lan

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"consul.internal/gossip"
)

// This file decides whether the leader of a restored cluster may ping the nodes that its catalog lists and its pool lacks.
//
// A ping carries gossip, and so merges two pools. After a total loss, that is how client agents find servers at new addresses. But the
// restore may be a rehearsal beside a cluster that still runs, and one ping would join that cluster's pool. The leader therefore first
// reads the member lists of some absent nodes, and offers none of its own. It then asks each server of another cluster that those lists
// show as alive:
//
//   - If one of them answers, no absent node is pinged any more.
//   - If one is silent, the nodes may not have noticed its loss yet, or a firewall may hide it. The leader looks again.
//   - Otherwise it pings the nodes that are alive in those lists.
//
// One list covers all nodes in it, so a pool of any size costs a few lists for each look.

const (
	// minLists is how many lists are read before any ping, if so many nodes answer. A single node may be cut off from its servers.
	// It is also the number of lists that are fetched at once.
	minLists = 3
	// maxDials limits the connections that are opened at once to find nodes that answer.
	maxDials = 128
	// listWait is how long a node's list may wait for its turn. Frozen agents accept a connection, and then hold up the others.
	listWait = 2 * time.Second
	// maxFailedLooks is how often a node must fail to answer until it counts as unreachable.
	maxFailedLooks = 3
)

// AbsentNode is a node that the catalog lists and the pool lacks.
type AbsentNode struct{ Name, Address string }

// Verdict says what the leader does about an AbsentNode.
type Verdict uint8

const (
	// Ping lets a ping decide on the node's health.
	Ping Verdict = iota
	// LookAgain leaves the node as it is for now.
	LookAgain
	// Unreachable means that the node counts as unreachable without a ping.
	Unreachable
)

// OtherCluster is a running cluster whose agents a restored catalog lists.
type OtherCluster struct {
	Servers []string // the sorted names of its servers that have answered
	Clients []Member // its live client agents
}

// AbsentNodes looks at absent nodes for one leader, after one restore. It is not safe for concurrent use.
type AbsentNodes struct {
	pool     *Pool
	cluster  string
	failures map[string]int // failed looks in a row, by node name
	other    *OtherCluster
}

// AbsentNodes returns a new AbsentNodes for the leader of the given raft cluster.
func (p *Pool) AbsentNodes(cluster string) *AbsentNodes {
	return &AbsentNodes{pool: p, cluster: cluster}
}

// Other returns the cluster that has ended the pings, or nil.
func (a *AbsentNodes) Other() *OtherCluster { return a.other }

// Look returns a verdict for each node, by name.
func (a *AbsentNodes) Look(ctx context.Context, nodes []AbsentNode) map[string]Verdict {
	verdicts := make(map[string]Verdict, len(nodes))
	l := &look{pool: a.pool, turns: make(chan struct{}, minLists), alive: map[agentAt]gossip.Member{}, missed: map[agentAt]miss{}}
	var unknown []agentAt
	for _, n := range nodes {
		ip, err := netip.ParseAddr(n.Address)
		remembered := slices.ContainsFunc(a.pool.Previous(), func(r gossip.Remembered) bool { return r.At.Addr() == ip })
		switch {
		case a.other != nil, err != nil:
			verdicts[n.Name] = Unreachable
		case remembered: // it was a member before this server's restart
			verdicts[n.Name] = Ping
		default:
			unknown = append(unknown, agentAt{n.Name, netip.AddrPortFrom(ip, a.pool.Advertised().Port())})
		}
	}
	l.visitAll(ctx, unknown)
	answering, silent := l.askServers(ctx, a.cluster)
	if len(answering) > 0 {
		a.other = &OtherCluster{Servers: answering, Clients: l.clients()}
		return a.Look(ctx, nodes)
	}
	undecided := a.judgeMissed(l, unknown, verdicts)
	verdict := Ping
	if silent || (undecided && l.lists < minLists) {
		verdict = LookAgain
	}
	for _, n := range unknown {
		if _, decided := verdicts[n.name]; !decided {
			verdicts[n.name] = verdict
		}
	}
	return verdicts
}

// judgeMissed adds the verdicts of the nodes that have not answered, or that no list shows as alive. It reports whether one of them needs another look.
func (a *AbsentNodes) judgeMissed(l *look, nodes []agentAt, verdicts map[string]Verdict) (undecided bool) {
	failures := map[string]int{}
	for _, n := range nodes {
		why := l.missed[n]
		if _, listed := l.alive[n]; listed && why == noTurn {
			continue
		}
		failures[n.name] = a.failures[n.name]
		if why == noAnswer {
			failures[n.name]++
		}
		verdicts[n.name] = Unreachable
		if why != gone && failures[n.name] < maxFailedLooks {
			verdicts[n.name], undecided = LookAgain, true
		}
	}
	a.failures = failures
	return undecided
}

// agentAt is the name and the gossip address of an agent.
type agentAt struct {
	name string
	at   netip.AddrPort
}

// miss says why a node's list was not read.
type miss uint8

const (
	noTurn   miss = iota // it was not needed, or other lists took too long
	noAnswer             // the connection or the exchange failed
	gone                 // no agent runs at the address, or another one
)

// look collects the member lists of one AbsentNodes.Look.
type look struct {
	pool  *Pool
	turns chan struct{} // held while a list is fetched

	mu     sync.Mutex
	lists  int
	alive  map[agentAt]gossip.Member // the live members of all lists
	missed map[agentAt]miss
}

// visitAll reads lists, from nodes in random order, until there are enough and each node that answers is alive in one of them.
func (l *look) visitAll(ctx context.Context, nodes []agentAt) {
	var g errgroup.Group
	g.SetLimit(maxDials)
	for _, i := range rand.Perm(len(nodes)) {
		g.Go(func() error {
			l.visit(ctx, nodes[i])
			return nil
		})
	}
	_ = g.Wait() // visit records its failures
}

func (l *look) visit(ctx context.Context, n agentAt) {
	if l.covers(n) {
		return
	}
	// A dead machine must not hold a turn, so the first connection only shows that the node answers.
	if !l.knock(ctx, n) || !l.takeTurn(ctx) {
		return
	}
	defer func() { <-l.turns }()
	if l.covers(n) {
		return
	}
	switch list, err := l.pool.Peek(ctx, n.at); {
	case err != nil:
		l.miss(n, noAnswer)
	case list.Self.Name != n.name, l.pool.cfg.Identity.Check(list.Self) != nil:
		l.miss(n, gone)
	default:
		l.add(list)
	}
}

// knock reports whether an agent accepts a connection.
func (l *look) knock(ctx context.Context, n agentAt) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	conn, err := l.pool.dial(ctx, n.at.String())
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		l.miss(n, gone)
	case err != nil:
		l.miss(n, noAnswer)
	default:
		_ = conn.Close() // nothing was sent
	}
	return err == nil
}

func (l *look) takeTurn(ctx context.Context) bool {
	select {
	case l.turns <- struct{}{}:
		return true
	case <-time.After(listWait):
	case <-ctx.Done():
	}
	return false
}

// covers reports whether the node's own list is not needed.
func (l *look) covers(n agentAt) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, listed := l.alive[n]
	return listed && l.lists >= minLists
}

func (l *look) miss(n agentAt, why miss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.missed[n] = why
}

func (l *look) add(list gossip.MemberList) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lists++
	for _, m := range list.Alive {
		key := agentAt{m.Name, m.AddrPort()}
		if l.alive[key].Tags[gossip.TagCluster] == "" { // a list that shows a server counts over one that does not
			l.alive[key] = m
		}
	}
}

// askServers asks the servers that the lists show in another cluster than own. It returns the sorted names of those that confirm
// that, and whether any is silent. A server is gone if another process answers at its address, such as its own replacement.
func (l *look) askServers(ctx context.Context, own string) (answering []string, silent bool) {
	isForeign := func(m gossip.Member) bool { return m.Tags[gossip.TagCluster] != "" && m.Tags[gossip.TagCluster] != own }
	var g errgroup.Group
	g.SetLimit(minLists)
	servers := slices.DeleteFunc(slices.Collect(maps.Values(l.alive)), func(m gossip.Member) bool { return !isForeign(m) })
	for _, sv := range servers[:min(len(servers), maxRemembered)] {
		g.Go(func() error {
			self, answers := l.identify(ctx, agentAt{sv.Name, sv.AddrPort()})
			l.mu.Lock()
			defer l.mu.Unlock()
			silent = silent || !answers
			if isForeign(self) && l.pool.cfg.Identity.Check(self) == nil {
				answering = append(answering, self.Name)
			}
			return nil
		})
	}
	_ = g.Wait() // a failure means silence
	slices.Sort(answering)
	return slices.Compact(answering), silent
}

// identify returns the process that answers at an agent's address.
func (l *look) identify(ctx context.Context, n agentAt) (self gossip.Member, answers bool) {
	if !l.knock(ctx, n) {
		return gossip.Member{}, false
	}
	list, err := l.pool.Peek(ctx, n.at)
	if err != nil {
		l.miss(n, noAnswer)
	}
	return list.Self, err == nil
}

// clients returns the live client agents of all lists, sorted by name.
func (l *look) clients() (clients []Member) {
	for _, m := range l.alive {
		if !isServer(m.Tags) {
			clients = append(clients, gossip.ReadAgent(m))
		}
	}
	slices.SortFunc(clients, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return clients
}
