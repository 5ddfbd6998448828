package lab

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/tokens"
	"consul.internal/internal/tlsx"
	"consul.internal/test/memnet"
)

// Sites is a federation in fake time. The key of an agent says what it is: "2s1" is the first server of dc2, and "1c1" the
// first client agent of dc1.
type Sites struct {
	*Cluster
	Token string // for the test's own calls
}

// WithSites starts the agents, each with the given configuration, and runs test when they have settled.
func WithSites(t *testing.T, keys string, hcl func(key string) string, test func(s *Sites)) {
	Bubble(t, func(t *testing.T) {
		s := NewSites(t, keys, hcl)
		s.Launch()
		test(s)
	})
}

// NewSites defines the agents of WithSites inside a Bubble. A test can then set a Path before it calls Launch.
func NewSites(t *testing.T, keys string, hcl func(key string) string) *Sites {
	s := newSites(t, keys, nil)
	if hcl != nil {
		s.configure(hcl)
	}
	return s
}

// WithLinks is like WithSites, with TLS and a gossip key. hubs names the server that each of some datacenters dials. Such a
// datacenter can open no other connection than to the server ports of that hub, and nobody can connect to it.
func WithLinks(t *testing.T, keys string, hubs map[string]string, test func(s *Sites), hcl ...func(key string) string) {
	Bubble(t, func(t *testing.T) {
		s := NewLinks(t, keys, hubs, hcl...)
		s.Launch()
		test(s)
	})
}

// NewLinks is like NewSites for WithLinks.
func NewLinks(t *testing.T, keys string, hubs map[string]string, hcl ...func(key string) string) *Sites {
	s := newSites(t, keys, hubs)
	ca, caPEM := LongAuthority(t)
	for key, n := range s.Nodes {
		role := tlsx.Client
		if n.Server {
			role = tlsx.Server
		}
		n.Args = append(n.Args, "-hcl="+Secure(t, ca, caPEM, role, "dc"+key[:1]))
	}
	for _, more := range hcl {
		s.configure(more)
	}
	for dc, hub := range hubs {
		s.onlyDials(dc, hub[:1], hubs)
	}
	return s
}

func newSites(t *testing.T, keys string, hubs map[string]string) *Sites {
	s := &Sites{Cluster: NewCluster(t)}
	for key := range strings.FieldsSeq(keys) {
		dc := key[:1]
		m := Spec{Key: key, Server: key[1] == 's', Join: []string{dc + "s1"}, Flags: []string{"-datacenter=dc" + dc}}
		if m.Server {
			m.Expect = strings.Count(keys, key[:2])
			if hubs[dc] == "" {
				m.Flags = append(m.Flags, "-retry-join-wan=1s1", "-retry-interval-wan=1s")
			} else {
				m.Flags = append(m.Flags, fmt.Sprintf(`-hcl=federation { link = [%q] }`, hubs[dc]))
			}
		}
		s.Add(m)
	}
	return s
}

// Launch starts all agents, and waits until they have settled. If the secondaries may replicate, it also waits for their first copies,
// so that a test can take the primary away at once.
func (s *Sites) Launch() {
	s.T.Helper()
	s.Up(s.Order...)
	s.Settle()
	secondaries := slices.DeleteFunc(s.Running(true), func(n *Node) bool { return n.Primary() == n.Datacenter() })
	lacksToken := func(n *Node) bool { return n.Settings.ACL.Enabled && n.Tokens.Get(tokens.Replication) != RootToken }
	if len(secondaries) > 0 && !slices.ContainsFunc(secondaries, lacksToken) {
		s.AwaitReplication()
	}
}

func (s *Sites) configure(hcl func(key string) string) {
	s.Token = RootToken
	for key, n := range s.Nodes {
		n.Args = append(n.Args, "-hcl="+hcl(key))
	}
}

// onlyDials puts a datacenter behind a firewall that lets it dial the server ports of its hub, and lets its own spokes in.
func (s *Sites) onlyDials(dc, hub string, hubs map[string]string) {
	for _, in := range s.Nodes {
		for _, out := range s.Nodes {
			switch other := out.Key[:1]; {
			case in.Key[:1] != dc, other == dc, strings.HasPrefix(hubs[other], dc):
			case other == hub:
				s.Net.CutPort(in.IP, out.IP, 8302)
				s.Net.CutPort(out.IP, in.IP, 8302)
				s.Net.CutPort(out.IP, in.IP, 8300)
			default:
				s.Net.Cut(in.IP, out.IP)
			}
		}
	}
}

// Each returns a Look that holds if look does for each agent. Spaces separate the keys.
func (s *Sites) Each(keys string, look func(n *Node) error) Look {
	return func() (all error) {
		for key := range strings.FieldsSeq(keys) {
			if err := look(s.Nodes[key]); err != nil {
				all = errors.Join(all, fmt.Errorf("%s: %w", key, err))
			}
		}
		return all
	}
}

// Between calls do for the addresses of each agent whose key begins with a, and each other one whose key begins with b.
func (s *Sites) Between(a, b string, do func(a, b string)) {
	for _, x := range s.Nodes {
		for _, y := range s.Nodes {
			if strings.HasPrefix(x.Key, a) && strings.HasPrefix(y.Key, b) && !strings.HasPrefix(y.Key, a) {
				do(x.IP, y.IP)
			}
		}
	}
}

// Distance sets the round trip between two groups of agents.
func (s *Sites) Distance(a, b string, roundTrip time.Duration) {
	s.Between(a, b, func(a, b string) { s.Net.SetLink(a, b, memnet.Rule{Delay: roundTrip / 2}) })
}

// Sever cuts the network between the agents whose keys begin with a and those whose keys begin with b.
func (s *Sites) Sever(a, b string) { s.Between(a, b, s.Net.Cut) }

// Mend undoes Sever.
func (s *Sites) Mend(a, b string) { s.Between(a, b, s.Net.Heal) }
