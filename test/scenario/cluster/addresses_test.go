package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/tokens"
	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/model/catalog"
	"consul.internal/test/lab"
)

// shortChange is too short for an agent to take a change of its addresses as lasting.
const shortChange = 3 * time.Second

// startWatched starts an agent that watches its address.
func startWatched(c *lab.Cluster, s lab.Spec) *lab.Node {
	n := c.Add(s)
	n.NIC = new(lab.NIC)
	n.NIC.Set("eth0", n.IP)
	if err := c.Start(n); err != nil {
		c.T.Fatal(err)
	}
	return n
}

// lose gives a machine another address. It still dials out, but nobody reaches it at the old one.
func lose(c *lab.Cluster, n *lab.Node, iface, ip string) {
	n.NIC.Set(iface, ip)
	for _, other := range c.Nodes {
		if other != n {
			c.Net.CutPort(other.IP, n.IP, 8300)
			c.Net.CutPort(other.IP, n.IP, 8301)
		}
	}
}

// followMove does what the agent command does when an agent ends with a Move.
func followMove(c *lab.Cluster, n *lab.Node) {
	c.T.Helper()
	select {
	case <-n.Done():
	case <-time.After(10 * time.Second):
		c.T.Fatalf("%s does not move", n.Key)
	}
	move, ok := errors.AsType[*daemon.Move](n.Err())
	if err := c.Stop(n); err != nil || !ok {
		c.T.Fatal(err, ok)
	}
	c.Must(c.StartMoved(n, move))
}

// wantNode waits until the catalog has a node's address and failing checks as in want, and checks that it stays so.
func wantNode(c *lab.Cluster, n *lab.Node, want string) {
	c.T.Helper()
	is := func() error {
		leader := c.Leader()
		if leader == nil {
			return errors.New("no server leads")
		}
		node, ok := leader.Store.State().Node(n.Name)
		if !ok {
			return errors.New("the catalog lacks it")
		}
		_, checks := leader.Store.State().NodeChecks(nil, n.Name)
		words := []string{node.Address}
		for _, check := range checks {
			if check.Status != catalog.Passing {
				words = append(words, check.CheckID)
			}
		}
		slices.Sort(words[1:])
		if got := strings.Join(words, " "); got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	}
	c.Eventually(30*time.Second, "the node of "+n.Key, is)
	c.Consistently(30*time.Second, "the node of "+n.Key, is)
}

// wantLogged checks how many lines of an agent have a text.
func wantLogged(c *lab.Cluster, n *lab.Node, text string, want int) {
	c.T.Helper()
	if got := n.Logs.FilterMessageSnippet(text).Len(); got != want {
		c.T.Errorf("%s has logged %q %d times, want %d", n.Key, text, got, want)
	}
}

// withAddressCluster runs a test with one server, and a client agent with the flags.
func withAddressCluster(t *testing.T, flags []string, test func(c *lab.Cluster, server, client *lab.Node)) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		server := startWatched(c, lab.Spec{Key: "s1", Server: true, Expect: 1})
		client := startWatched(c, lab.Spec{Key: "c1", Join: []string{"s1"}, Flags: flags})
		c.Settle()
		test(c, server, client)
	})
}

func TestLostAddressIsWithdrawn(t *testing.T) {
	withAddressCluster(t, nil, func(c *lab.Cluster, server, client *lab.Node) {
		lose(c, client, "tun0", "10.8.0.7")
		wantNode(c, client, "10.0.0.2 _lost_address serfHealth")
		c.Net.Isolate(client.IP) // its gossip then has the server as failed, which answers again at its server port
		time.Sleep(time.Minute)  // the length of the outage
		c.Net.HealAll()
		c.Net.CutPort(client.IP, server.IP, 8301)
		lose(c, client, "tun0", "10.8.0.7")
		wantNode(c, client, "10.0.0.2 _lost_address serfHealth")
		wantLogged(c, client, "has lost an advertised address", 1)
		wantLogged(c, client, "the node's name, and a LastResort, may still return the address", 1)
		wantLogged(c, client, "cannot move", 1)
		wantLogged(c, client, "gossip does not reach", 0)
		wantLogged(c, server, "gossip does not reach", 0)
		client.NIC.Set("eth0", client.IP)
		c.Net.HealAll()
		wantNode(c, client, "10.0.0.2")
		wantLogged(c, client, "has its advertised address again", 1)
	})
}

func TestClientMoves(t *testing.T) {
	flags := []string{`-hcl=service { name = "web" } service { name = "pinned", address = "10.0.0.2" }`}
	withAddressCluster(t, flags, func(c *lab.Cluster, server, client *lab.Node) {
		if err := client.Tokens.Set(tokens.Replication, "set over HTTP"); err != nil {
			c.T.Fatal(err)
		}
		lose(c, client, "eth0", "10.0.0.77")
		followMove(c, client)
		wantNode(c, client, "10.0.0.77 _lost_address:pinned")
		if got := client.Tokens.Get(tokens.Replication); got != "set over HTTP" {
			c.T.Errorf("the token is %q", got)
		}
		c.Net.HealAll()
		lose(c, client, "eth0", "10.0.0.2")
		followMove(c, client)
		wantNode(c, client, "10.0.0.2")
		wantLogged(c, server, "gossip does not reach", 0)
	})
}

func TestShortChangeCausesNoMove(t *testing.T) {
	withAddressCluster(t, nil, func(c *lab.Cluster, _, client *lab.Node) {
		client.NIC.Set("eth0", "10.0.0.77")
		time.Sleep(shortChange)
		client.NIC.Set("eth0", client.IP)
		wantNode(c, client, "10.0.0.2")
		wantLogged(c, client, "moving", 0)
	})
}

func TestFloatingAddressIsNotTaken(t *testing.T) {
	withAddressCluster(t, nil, func(c *lab.Cluster, _, client *lab.Node) {
		client.NIC.Set("eth0", client.IP, "10.0.0.100")
		time.Sleep(6*time.Second + time.Millisecond) // at exactly six seconds, both changes tie with a look at the addresses
		lose(c, client, "eth0", "10.0.0.100")
		wantNode(c, client, "10.0.0.2 _lost_address serfHealth")
		wantLogged(c, client, "cannot move", 1)
		client.NIC.Set("eth0", client.IP, "10.0.0.100")
		c.Net.HealAll()
		wantNode(c, client, "10.0.0.2")
		wantLogged(c, client, "moving", 0)
	})
}

func TestClientMovesAfterShortOverlap(t *testing.T) {
	withAddressCluster(t, nil, func(c *lab.Cluster, _, client *lab.Node) {
		client.NIC.Set("eth0", client.IP, "10.0.0.77")
		time.Sleep(shortChange)
		lose(c, client, "eth0", "10.0.0.77")
		followMove(c, client)
		wantNode(c, client, "10.0.0.77")
	})
}

func TestClientReturnsToItsFirstAddress(t *testing.T) {
	withAddressCluster(t, nil, func(c *lab.Cluster, _, client *lab.Node) {
		lose(c, client, "eth0", "10.0.0.100")
		followMove(c, client)
		client.NIC.Set("eth0", "10.0.0.2", "10.0.0.100")
		c.Net.HealAll()
		wantNode(c, client, "10.0.0.100")
		lose(c, client, "eth0", "10.0.0.2")
		followMove(c, client)
		wantNode(c, client, "10.0.0.2")
	})
}

func TestMoveAppliesNoPendingChange(t *testing.T) {
	withAddressCluster(t, nil, func(c *lab.Cluster, _, client *lab.Node) {
		next, _, err := configs.Load([]string{"-data-dir=" + client.Dir(), "-datacenter=other"}, client.System())
		if err != nil || client.Reload(next) != nil {
			c.T.Fatal("no reload: ", err)
		}
		lose(c, client, "eth0", "10.0.0.77")
		wantNode(c, client, "10.0.0.2 _lost_address serfHealth")
		wantLogged(c, client, "moving", 0)
	})
}

func TestAddressBehindNATIsNotLost(t *testing.T) {
	withAddressCluster(t, nil, func(c *lab.Cluster, _, _ *lab.Node) {
		n := c.Add(lab.Spec{Key: "c2", Join: []string{"s1"}, Flags: []string{"-advertise=10.0.0.3"}})
		n.NIC = new(lab.NIC)
		n.NIC.Set("eth0", "172.17.0.2")
		if err := c.Start(n); err != nil {
			c.T.Fatal(err)
		}
		n.NIC.Set("eth0", "172.17.0.3")
		wantNode(c, n, "10.0.0.3")
		wantLogged(c, n, "has lost", 0)
	})
}

// TestMoveWithoutToken checks a client agent that may not write its node.
func TestMoveWithoutToken(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c, deny := lab.NewCluster(t), []string{`-hcl=acl { enabled = true, default_policy = "deny" }`}
		startWatched(c, lab.Spec{Key: "s1", Server: true, Expect: 1, Flags: deny})
		client := startWatched(c, lab.Spec{Key: "c1", Join: []string{"s1"}, Flags: deny})
		wantNode(c, client, "10.0.0.2")
		lose(c, client, "eth0", "10.0.0.77")
		followMove(c, client)
		wantNode(c, client, "10.0.0.77")
	})
}

func TestServerMovesAtItsRestart(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		n := startWatched(c, lab.Spec{Key: "s1", Server: true, Expect: 1})
		n.NIC.Set("eth0", "10.0.0.77")
		wantNode(c, n, "10.0.0.1 _lost_address")
		wantLogged(c, n, "restart this server", 1)
		wantLogged(c, n, "moving", 0)
		c.Move(n, "10.0.0.77")
		if err := errors.Join(c.Stop(n), c.Start(n)); err != nil {
			t.Fatal(err)
		}
		wantNode(c, n, "10.0.0.77")
	})
}

func TestLeaderWithoutAddressHandsOver(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c, keys := lab.NewCluster(t), []string{"s1", "s2", "s3"}
		for _, key := range keys {
			startWatched(c, lab.Spec{Key: key, Server: true, Expect: 3, Join: keys})
		}
		c.Settle()
		old := c.Leader()
		lose(c, old, "eth0", "10.0.0.77")
		c.Eventually(10*time.Second, "another server leads", func() error {
			if now := c.Leader(); now == nil || now == old {
				return fmt.Errorf("the leaders are %v, want another than %s", leaders(c), old.Key)
			}
			return nil
		})
		wantNode(c, old, old.IP+" _lost_address serfHealth")
	})
}
