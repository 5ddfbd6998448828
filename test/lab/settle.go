package lab

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"consul.internal/gossip"
	"consul.internal/lan"
	"consul.internal/model/catalog"
	"consul.internal/view"
)

const (
	// Recovery is the time in which a cluster recovers by itself (G11).
	Recovery = 30 * time.Second
	// quiet is how long no log may grow at a fixed point. It covers a change that is on its way between two agents.
	quiet = 500 * time.Millisecond
)

// Settle waits until the running agents have reached a fixed point:
//
//   - Each datacenter has a leader, and its servers have the same index.
//   - Each agent is healthy in the catalog, has nothing to synchronise, and knows all running agents and datacenters.
//   - Each mirror of a running datacenter is current.
//   - None of this has changed for half a second.
//
// If prefixes are given, only the agents whose keys begin with one of them count. Settle only reads the agents' memory, so it subscribes
// to no name. It does not wait for a timer of the product, such as the next attempt to replicate.
func (c *Cluster) Settle(prefixes ...string) {
	c.T.Helper()
	var last map[string]uint64
	var since time.Time
	c.Eventually(Recovery, "the agents settle", func() error {
		indexes, err := fixedPoint(slices.DeleteFunc(c.Running(false), func(n *Node) bool {
			return len(prefixes) > 0 && !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(n.Key, p) })
		}))
		if err != nil || !maps.Equal(indexes, last) {
			last, since = indexes, time.Now()
		}
		if err == nil && time.Since(since) < quiet {
			return fmt.Errorf("the logs still grow, and are at %v", indexes)
		}
		return err
	})
}

// fixedPoint returns the index of each datacenter, or what the agents still have to do.
func fixedPoint(nodes []*Node) (map[string]uint64, error) {
	if len(nodes) == 0 {
		return nil, errors.New("no such agent is running")
	}
	leaders, indexes := map[string]*Node{}, map[string]uint64{}
	for _, n := range nodes {
		if n.Store != nil && n.Store.CheckLeader() == nil {
			leaders[n.Datacenter()], indexes[n.Datacenter()] = n, n.Store.Index()
		}
	}
	for _, n := range nodes {
		leader := leaders[n.Datacenter()]
		if leader == nil {
			return nil, fmt.Errorf("%s has no leader", n.Datacenter())
		}
		if err := errors.Join(n.follows(leader), n.knows(nodes), n.mirrors(leaders)); err != nil {
			return nil, fmt.Errorf("%s: %w", n.Key, err)
		}
	}
	return indexes, nil
}

// follows returns an error until the agent and its leader agree.
func (n *Node) follows(leader *Node) error {
	health, found := leader.Store.State().Inventory(nil).Check(n.Settings.Node.Name, catalog.SerfHealth)
	switch {
	case n.Store != nil && n.Store.LeaderID() != leader.Store.LeaderID():
		return fmt.Errorf("it does not follow %s", leader.Key)
	case n.Store != nil && n.Store.Index() != leader.Store.Index():
		return fmt.Errorf("its index is %d, and the leader's is %d", n.Store.Index(), leader.Store.Index())
	case !found || health.Status != catalog.Passing:
		return errors.New("the catalog does not list it as alive")
	case !n.Local.Synced():
		return errors.New("it has not synchronised its node and checks")
	}
	return nil
}

// knows returns an error until the agent has heard of the others.
func (n *Node) knows(others []*Node) error {
	members, datacenters := n.Pools.LAN().Members(), n.Pools.Datacenters()
	for _, o := range others {
		alive := func(m lan.Member) bool { return m.Name == o.Settings.Node.Name && m.Status == gossip.StatusAlive }
		switch {
		case o.Datacenter() == n.Datacenter() && !slices.ContainsFunc(members, alive):
			return fmt.Errorf("%s is not alive in its pool", o.Key)
		case n.Store != nil && !slices.Contains(datacenters, o.Datacenter()): // a client agent asks when it needs the list
			return fmt.Errorf("it does not know %s", o.Datacenter())
		}
	}
	return nil
}

// mirrors returns an error until the agent's mirrors are current. A mirror whose token is refused stays as it is.
func (n *Node) mirrors(leaders map[string]*Node) error {
	all := map[string]view.MirrorStatus{}
	if n.Mirror != nil {
		all[n.Datacenter()] = n.Mirror.Status()
	}
	for _, dc := range n.Views.Mirrored() {
		all[dc] = n.Views.Status(dc)
	}
	for dc, status := range all {
		leader := leaders[dc]
		switch {
		case leader == nil, status.Connected && !status.Stale && !status.Lost:
		case status.InvalidToken && leader.Store.State().ACLs(nil).TokenBySecret(n.Tokens.DNS()) == nil:
		case status.Refused != nil && !status.InvalidToken:
		default:
			return fmt.Errorf("its mirror of %s is not current: %+v", dc, status)
		}
	}
	return nil
}
