package cluster_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"

	"consul.internal/agent"
	"consul.internal/gossip"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// dig asks an agent for a name. It returns the response code,
// "stale" if the answer is marked so, and the types and data of the records.
func dig(n *lab.Node, name string, qtype uint16) string {
	r := n.Dig(name, qtype)
	out := dns.RcodeToString[r.Rcode]
	if lab.IsStale(r) {
		out += " stale"
	}
	var records []string
	for _, rr := range r.Answer {
		data := strings.TrimPrefix(rr.String(), rr.Header().String())
		records = append(records, dns.TypeToString[rr.Header().Rrtype]+" "+data)
	}
	slices.Sort(records)
	return strings.Join(append([]string{out}, records...), ", ")
}

// members returns the name, role and status of each LAN pool member as an agent sees
// it.
func members(n *lab.Node) []string {
	pool := n.Pools.LAN()
	if pool == nil {
		return []string{"no pool"}
	}
	var out []string
	for _, m := range pool.Members() {
		role := "client"
		if m.Server != nil {
			role = "server"
		}
		out = append(out, fmt.Sprintf("%s %s %s", m.Name, role, m.Status))
	}
	slices.Sort(out)
	return out
}

func alive(n *lab.Node) (count int) {
	for _, m := range n.Pools.LAN().Members() {
		if m.Status == gossip.StatusAlive {
			count++
		}
	}
	return count
}

// seesAlive holds if an agent's pool has a number of live members.
func seesAlive(n *lab.Node, want int) lab.Look {
	return func() error {
		if alive(n) != want {
			return fmt.Errorf("%s has the members %q, want %d live ones", n.Key, members(n), want)
		}
		return nil
	}
}

// hasLeader holds if a server leads a majority.
func hasLeader(c *lab.Cluster) lab.Look {
	return func() error {
		if c.Leader() == nil {
			return errors.New("no server leads")
		}
		return nil
	}
}

// storesNodes holds if a server's catalog contains the nodes.
func storesNodes(n *lab.Node, names ...string) lab.Look {
	return func() error {
		for _, name := range names {
			if _, ok := n.Store.State().Node(name); !ok {
				return fmt.Errorf("%s lacks the node %s", n.Key, name)
			}
		}
		return nil
	}
}

// peers returns the raft servers as an agent reads them, each with "voter" or
// "non-voter".
func peers(c *lab.Cluster, n *lab.Node) []string { return c.PeersWith(n, "") }

func stale() rpc.ReadOptions { return rpc.ReadOptions{Consistency: rpc.Stale} }

// catalogAt returns a line for each node of the catalog as an agent reads it: the name,
// the status of serfHealth, and the services with the status of their checks.
func catalogAt(c *lab.Cluster, n *lab.Node, how rpc.Consistency) ([]string, error) {
	opt := rpc.ReadOptions{Consistency: how}
	nodes, err := rpc.Call(c.T.Context(), n.Caller, rpc.CatalogNodes, &rpc.NodesRequest{ReadOptions: opt})
	if err != nil {
		return nil, err
	}
	states, err := rpc.Call(c.T.Context(), n.Caller, rpc.HealthState, &rpc.StateRequest{ReadOptions: opt, State: catalog.Any})
	if err != nil {
		return nil, err
	}
	var out []string
	for _, one := range nodes.Nodes {
		if one.Address == putAddress {
			continue // written by putNode; there are hundreds of them
		}
		line := one.Name
		for _, check := range states.Checks {
			if check.Node == one.Name && check.CheckID == catalog.SerfHealth {
				line += " " + string(check.Status)
			}
		}
		full, err := rpc.Call(c.T.Context(), n.Caller, rpc.CatalogNode, &rpc.NodeRequest{ReadOptions: opt, Node: one.Name})
		if err != nil {
			return nil, err
		}
		for _, s := range full.Services {
			line += " " + s.ID
			for _, check := range states.Checks {
				if check.Node == one.Name && check.ServiceID == s.ID {
					line += "=" + string(check.Status)
				}
			}
		}
		out = append(out, line)
	}
	return out, nil
}

// dump returns a server's whole catalog as JSON, indexes included.
func dump(c *lab.Cluster, n *lab.Node) string {
	s := n.Store
	var all []any
	ctx := c.T.Context()
	nodes, err := rpc.Call(ctx, n.Caller, rpc.CatalogNodes, &rpc.NodesRequest{ReadOptions: stale()})
	if err != nil {
		return err.Error()
	}
	for _, one := range nodes.Nodes {
		full, err := rpc.Call(ctx, n.Caller, rpc.CatalogNode, &rpc.NodeRequest{ReadOptions: stale(), Node: one.Name})
		if err != nil {
			return err.Error()
		}
		states, err := rpc.Call(ctx, n.Caller, rpc.HealthNode, &rpc.NodeRequest{ReadOptions: stale(), Node: one.Name})
		if err != nil {
			return err.Error()
		}
		all = append(all, one, full.Services, states.Checks)
	}
	text, err := json.Marshal(append(all, s.State().Cluster()))
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// same reports whether all servers hold the same catalog. They have 3 s to catch up.
func same(c *lab.Cluster) string {
	servers := c.Running(true)
	dumps := make([]string, len(servers))
	equal := c.Await(3*time.Second, func() bool {
		for i, n := range servers {
			dumps[i] = dump(c, n)
		}
		return len(slices.Compact(slices.Clone(dumps))) == 1
	})
	var names []string
	for i, n := range servers {
		names = append(names, n.Key)
		if !equal {
			c.T.Logf("%s holds %s", n.Key, dumps[i])
		}
	}
	if !equal {
		return strings.Join(names, " ") + " differ"
	}
	return strings.Join(names, " ") + " hold the same"
}

// register registers a service with a passing TTL check at an agent.
func register(n *lab.Node, name string, port int) error {
	return n.Local.RegisterService(context.Background(), &definition.Service{
		Name: name, Port: port, Checks: []definition.Check{{TTL: 24 * time.Hour, Status: catalog.Passing}},
	}, agent.RegisterOptions{})
}

// putAddress is the address of all nodes that putNode writes.
const putAddress = "192.0.2.1"

// putNode registers a node in the catalog through an agent.
func putNode(c *lab.Cluster, n *lab.Node, name string) error {
	ctx, cancel := context.WithTimeout(c.T.Context(), 15*time.Second)
	defer cancel()
	_, err := rpc.Call(ctx, n.Caller, rpc.CatalogRegister, &rpc.RegisterRequest{
		Registration: catalog.Registration{Node: &catalog.Node{Name: name, Address: putAddress}},
	})
	return err
}

// prober resolves one name at one agent every 10 ms and counts the wrong answers.
type prober struct {
	mu    sync.Mutex
	quit  bool
	asked int
	wrong map[string]int
	wg    sync.WaitGroup
}

func probe(c *lab.Cluster, n *lab.Node, name string, qtype uint16, want string) *prober {
	a := &prober{wrong: map[string]int{}}
	c.T.Cleanup(a.halt)
	a.wg.Go(func() {
		for {
			a.mu.Lock()
			quit := a.quit
			a.mu.Unlock()
			if quit || n.Agent == nil {
				return
			}
			got := strings.Replace(dig(n, name, qtype), " stale", "", 1)
			a.mu.Lock()
			a.asked++
			if got != want {
				a.wrong[got]++
			}
			a.mu.Unlock()
			time.Sleep(10 * time.Millisecond)
		}
	})
	return a
}

func (a *prober) halt() {
	a.mu.Lock()
	a.quit = true
	a.mu.Unlock()
	a.wg.Wait()
}

// writer registers a new node through one agent every 50 ms.
type writer struct {
	mu     sync.Mutex
	quit   bool
	acked  []string // names of the acknowledged nodes
	worst  time.Duration
	errors map[string]int
	wg     sync.WaitGroup
}

func writeNodes(c *lab.Cluster, n *lab.Node, round int) *writer {
	s := &writer{errors: map[string]int{}}
	c.T.Cleanup(s.halt)
	s.wg.Go(func() {
		last := time.Now()
		for i := 0; ; i++ {
			s.mu.Lock()
			quit := s.quit
			s.mu.Unlock()
			if quit || n.Agent == nil {
				return
			}
			name := fmt.Sprintf("w%d-%d", round, i)
			err := putNode(c, n, name)
			s.mu.Lock()
			if err == nil {
				s.acked = append(s.acked, name)
				s.worst = max(s.worst, time.Since(last))
				last = time.Now()
			} else {
				s.errors[err.Error()]++
			}
			s.mu.Unlock()
			time.Sleep(50 * time.Millisecond)
		}
	})
	return s
}

func (s *writer) halt() {
	s.mu.Lock()
	s.quit = true
	s.mu.Unlock()
	s.wg.Wait()
}
