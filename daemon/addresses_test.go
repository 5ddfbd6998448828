package daemon_test

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/agent/tokens"
	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/model/catalog"
)

// nic is the only interface of a machine.
type nic struct {
	atomic.Pointer[configs.Interface]
}

func (n *nic) set(name string, ips ...string) {
	iface := &configs.Interface{Name: name}
	for _, ip := range ips {
		iface.Addrs = append(iface.Addrs, netip.MustParseAddr(ip))
	}
	n.Store(iface)
}

func (n *nic) host(h configs.Host) configs.Host {
	h.Interfaces = func() ([]configs.Interface, error) { return []configs.Interface{*n.Load()}, nil }
	h.Addrs = func() ([]netip.Addr, error) { return n.Load().Addrs, nil }
	return h
}

// startWatched starts an agent that watches its address.
func (c *cluster) startWatched(s spec) *labNode {
	n := c.add(s)
	n.nic = new(nic)
	n.nic.set("eth0", n.ip)
	if err := c.start(n); err != nil {
		c.t.Fatal(err)
	}
	return n
}

// lose gives a machine another address. It still dials out, but nobody reaches it at the old one.
func (c *cluster) lose(n *labNode, iface, ip string) {
	n.nic.set(iface, ip)
	for _, other := range c.nodes {
		if other != n {
			c.net.CutPort(other.ip, n.ip, 8300)
			c.net.CutPort(other.ip, n.ip, 8301)
		}
	}
}

// followMove does what the agent command does when an agent ends with a Move.
func (c *cluster) followMove(n *labNode) {
	c.t.Helper()
	select {
	case <-n.d.Done():
	case <-time.After(10 * time.Second):
		c.t.Fatalf("%s does not move", n.key)
	}
	move, ok := errors.AsType[*daemon.Move](n.d.Err())
	if err := c.stop(n); err != nil || !ok {
		c.t.Fatal(err, ok)
	}
	c.move(n, move.Settings.Addresses.AdvertiseLAN.String())
	opts := daemon.Options{Network: c.net.Host(n.ip), Lookup: c.lookup, Host: n.nic.host(machine(n)), Move: move}
	if err := c.open(n, move.Settings, opts); err != nil {
		c.t.Fatal(err)
	}
}

// wantNode waits until the catalog has a node's address and failing checks as in want, and checks that it stays so.
func (c *cluster) wantNode(n *labNode, want string) {
	c.t.Helper()
	var got string
	is := func() bool {
		leader := c.leader()
		if leader == nil {
			return false
		}
		node, ok := leader.d.Store().State().Node(n.name)
		if !ok {
			return false
		}
		_, checks := leader.d.Store().State().NodeChecks(nil, n.name)
		words := []string{node.Address}
		for _, check := range checks {
			if check.Status != catalog.Passing {
				words = append(words, check.CheckID)
			}
		}
		slices.Sort(words[1:])
		got = strings.Join(words, " ")
		return got == want
	}
	if !c.await(30*time.Second, is) || c.await(30*time.Second, func() bool { return !is() }) {
		c.t.Fatalf("%s is %q, want %q", n.key, got, want)
	}
}

// wantLogged checks how many lines of an agent have a text.
func (c *cluster) wantLogged(n *labNode, text string, want int) {
	c.t.Helper()
	if got := n.logs.FilterMessageSnippet(text).Len(); got != want {
		c.t.Errorf("%s has logged %q %d times, want %d", n.key, text, got, want)
	}
}

// withAddressCluster runs a test with one server, and a client agent with the flags.
func withAddressCluster(t *testing.T, flags []string, test func(c *cluster, server, client *labNode)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		server := c.startWatched(spec{key: "s1", server: true, expect: 1})
		client := c.startWatched(spec{key: "c1", join: []string{"s1"}, flags: flags})
		time.Sleep(10 * time.Second)
		test(c, server, client)
	})
}

func TestLostAddressIsWithdrawn(t *testing.T) {
	withAddressCluster(t, nil, func(c *cluster, server, client *labNode) {
		c.lose(client, "tun0", "10.8.0.7")
		c.wantNode(client, "10.0.0.2 _lost_address serfHealth")
		c.net.Isolate(client.ip) // its gossip then has the server as failed, which answers again at its server port
		time.Sleep(time.Minute)
		c.net.HealAll()
		c.net.CutPort(client.ip, server.ip, 8301)
		c.lose(client, "tun0", "10.8.0.7")
		c.wantNode(client, "10.0.0.2 _lost_address serfHealth")
		c.wantLogged(client, "has lost an advertised address", 1)
		c.wantLogged(client, "the node's name, and a LastResort, may still return the address", 1)
		c.wantLogged(client, "cannot move", 1)
		c.wantLogged(client, "gossip does not reach", 0)
		c.wantLogged(server, "gossip does not reach", 0)
		client.nic.set("eth0", client.ip)
		c.net.HealAll()
		c.wantNode(client, "10.0.0.2")
		c.wantLogged(client, "has its advertised address again", 1)
	})
}

func TestClientMoves(t *testing.T) {
	flags := []string{`-hcl=service { name = "web" } service { name = "pinned", address = "10.0.0.2" }`}
	withAddressCluster(t, flags, func(c *cluster, server, client *labNode) {
		if err := client.d.Tokens().Set(tokens.Replication, "set over HTTP"); err != nil {
			c.t.Fatal(err)
		}
		c.lose(client, "eth0", "10.0.0.77")
		c.followMove(client)
		c.wantNode(client, "10.0.0.77 _lost_address:pinned")
		if got := client.d.Tokens().Get(tokens.Replication); got != "set over HTTP" {
			c.t.Errorf("the token is %q", got)
		}
		c.net.HealAll()
		c.lose(client, "eth0", "10.0.0.2")
		c.followMove(client)
		c.wantNode(client, "10.0.0.2")
		c.wantLogged(server, "gossip does not reach", 0)
	})
}

func TestShortChangeCausesNoMove(t *testing.T) {
	withAddressCluster(t, nil, func(c *cluster, _, client *labNode) {
		client.nic.set("eth0", "10.0.0.77")
		time.Sleep(3 * time.Second)
		client.nic.set("eth0", client.ip)
		c.wantNode(client, "10.0.0.2")
		c.wantLogged(client, "moving", 0)
	})
}

func TestFloatingAddressIsNotTaken(t *testing.T) {
	withAddressCluster(t, nil, func(c *cluster, _, client *labNode) {
		client.nic.set("eth0", client.ip, "10.0.0.100")
		time.Sleep(6*time.Second + time.Millisecond) // at exactly six seconds, both changes tie with a look at the addresses
		c.lose(client, "eth0", "10.0.0.100")
		c.wantNode(client, "10.0.0.2 _lost_address serfHealth")
		c.wantLogged(client, "cannot move", 1)
		client.nic.set("eth0", client.ip, "10.0.0.100")
		c.net.HealAll()
		c.wantNode(client, "10.0.0.2")
		c.wantLogged(client, "moving", 0)
	})
}

func TestClientMovesAfterShortOverlap(t *testing.T) {
	withAddressCluster(t, nil, func(c *cluster, _, client *labNode) {
		client.nic.set("eth0", client.ip, "10.0.0.77")
		time.Sleep(3 * time.Second)
		c.lose(client, "eth0", "10.0.0.77")
		c.followMove(client)
		c.wantNode(client, "10.0.0.77")
	})
}

func TestClientReturnsToItsFirstAddress(t *testing.T) {
	withAddressCluster(t, nil, func(c *cluster, _, client *labNode) {
		c.lose(client, "eth0", "10.0.0.100")
		c.followMove(client)
		client.nic.set("eth0", "10.0.0.2", "10.0.0.100")
		c.net.HealAll()
		c.wantNode(client, "10.0.0.100")
		c.lose(client, "eth0", "10.0.0.2")
		c.followMove(client)
		c.wantNode(client, "10.0.0.2")
	})
}

func TestMoveAppliesNoPendingChange(t *testing.T) {
	withAddressCluster(t, nil, func(c *cluster, _, client *labNode) {
		next, _, err := configs.Load([]string{"-data-dir=" + client.dir, "-datacenter=other"}, machine(client))
		if err != nil || client.d.Reload(next) != nil {
			c.t.Fatal("no reload: ", err)
		}
		c.lose(client, "eth0", "10.0.0.77")
		c.wantNode(client, "10.0.0.2 _lost_address serfHealth")
		c.wantLogged(client, "moving", 0)
	})
}

func TestAddressBehindNATIsNotLost(t *testing.T) {
	withAddressCluster(t, nil, func(c *cluster, _, _ *labNode) {
		n := c.add(spec{key: "c2", join: []string{"s1"}, flags: []string{"-advertise=10.0.0.3"}})
		n.nic = new(nic)
		n.nic.set("eth0", "172.17.0.2")
		if err := c.start(n); err != nil {
			c.t.Fatal(err)
		}
		n.nic.set("eth0", "172.17.0.3")
		c.wantNode(n, "10.0.0.3")
		c.wantLogged(n, "has lost", 0)
	})
}

// TestMoveWithoutToken checks a client agent that may not write its node.
func TestMoveWithoutToken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, deny := newCluster(t), []string{`-hcl=acl { enabled = true, default_policy = "deny" }`}
		c.startWatched(spec{key: "s1", server: true, expect: 1, flags: deny})
		client := c.startWatched(spec{key: "c1", join: []string{"s1"}, flags: deny})
		c.wantNode(client, "10.0.0.2")
		c.lose(client, "eth0", "10.0.0.77")
		c.followMove(client)
		c.wantNode(client, "10.0.0.77")
	})
}

func TestServerMovesAtItsRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		n := c.startWatched(spec{key: "s1", server: true, expect: 1})
		n.nic.set("eth0", "10.0.0.77")
		c.wantNode(n, "10.0.0.1 _lost_address")
		c.wantLogged(n, "restart this server", 1)
		c.wantLogged(n, "moving", 0)
		c.move(n, "10.0.0.77")
		if err := errors.Join(c.stop(n), c.start(n)); err != nil {
			t.Fatal(err)
		}
		c.wantNode(n, "10.0.0.77")
	})
}

func TestLeaderWithoutAddressHandsOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, keys := newCluster(t), []string{"s1", "s2", "s3"}
		for _, key := range keys {
			c.startWatched(spec{key: key, server: true, expect: 3, join: keys})
		}
		time.Sleep(30 * time.Second)
		old := c.leader()
		c.lose(old, "eth0", "10.0.0.77")
		if !c.await(10*time.Second, func() bool { return c.leader() != nil && c.leader() != old }) {
			t.Fatal("the server without its address still leads")
		}
		c.wantNode(old, old.ip+" _lost_address serfHealth")
	})
}
