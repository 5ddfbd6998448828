package clients_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"consul.internal/model/trust"
	"consul.internal/test/lab"
)

// security is how a site is set up.
type security string

const (
	plain    security = "plain"
	secured  security = "key and ACLs"
	enrolled security = "enrolled"
)

func everySecurity() []security { return []security{plain, secured, enrolled} }

// site is one datacenter. Its servers are fra1, fra2 and so on, and its client agents c1, c2 and so on.
type site struct {
	*lab.Sites
	security security
	servers  []string
}

// withSites runs test at a settled site of each kind.
func withSites(t *testing.T, kinds []security, servers, clients int, test func(s *site)) {
	t.Parallel()
	for _, kind := range kinds {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			s := &site{security: kind, servers: numbered("fra", servers)}
			if kind == enrolled {
				lab.WithFleet(t, func(f *lab.Fleet) {
					s.enrol(f, numbered("c", clients))
					test(s)
				})
				return
			}
			lab.Bubble(t, func(t *testing.T) {
				s.configure(lab.NewCluster(t), numbered("c", clients))
				test(s)
			})
		})
	}
}

func numbered(prefix string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i+1))
	}
	return keys
}

func (s *site) enrol(f *lab.Fleet, clients []string) {
	s.Sites = &lab.Sites{Cluster: f.Cluster, Token: f.Root}
	for _, key := range s.servers[1:] {
		f.Enrol(key, trust.Server, "fra")
		s.send(key, "PUT /v1/agent/service/maintenance/web?enable=true") // only client agents offer web
	}
	for _, key := range clients {
		f.Enrol(key, trust.Client, "fra")
	}
	s.awaitVoters()
}

func (s *site) configure(c *lab.Cluster, clients []string) {
	s.Sites = &lab.Sites{Cluster: c, Token: lab.RootToken}
	for _, key := range s.servers {
		s.Add(lab.Spec{Key: key, Server: true, Expect: len(s.servers), Join: s.servers, Flags: s.flags()})
	}
	for _, key := range clients {
		s.addClient(key)
	}
	s.Up(s.Order...)
	s.awaitVoters()
}

func (s *site) awaitVoters() {
	s.Eventually(2*lab.Recovery, "all servers vote", func() error {
		peers := s.PeersWith(s.Nodes["fra1"], s.Token)
		waits := slices.ContainsFunc(peers, func(p string) bool { return strings.Contains(p, "non-voter") })
		return lab.Unless(len(peers) == len(s.servers) && !waits, "the servers are %q", peers)
	})
	s.Settle()
}

// flags returns the flags of every agent that is not enrolled.
func (s *site) flags() []string {
	if s.security == plain {
		return []string{"-datacenter=fra"}
	}
	return []string{"-datacenter=fra", "-encrypt=" + lab.FirstKey, "-hcl=" + lab.RootedIn, "-hcl=" + allTokens(lab.RootToken)}
}

// allTokens returns the configuration that gives an agent one token for all its work.
func allTokens(secret string) string {
	return fmt.Sprintf("acl { tokens { agent = %q, dns = %[1]q, config_file_service_registration = %[1]q } }", secret)
}

// addClient defines a client agent with the service web, and does not start it.
func (s *site) addClient(key string) *lab.Node {
	return s.Add(lab.Spec{Key: key, Join: s.servers, Flags: append(s.flags(), `-hcl=service { name = "web" }`)})
}

// send ends the test unless a request with the management token succeeds.
func (s *site) send(key, request string) string {
	s.T.Helper()
	status, body := s.Nodes[key].Send(s.Token, request)
	if status != http.StatusOK {
		s.T.Fatalf("%s at %s = %d %s, want 200", request, key, status, body)
	}
	return body
}

// restart stops agents as SIGUSR2 does, and starts them again.
func (s *site) restart(keys ...string) {
	s.T.Helper()
	for _, key := range keys {
		s.Nodes[key].AnnounceRestart(s.T.Context())
		s.Must(s.Stop(s.Nodes[key]))
		s.Up(key)
	}
}

// serves returns a Look that an agent's current answer for web has exactly the given machines.
func (s *site) serves(at string, machines ...string) lab.Look {
	if len(machines) == 0 {
		return s.Answers(at, "web.service", "NXDOMAIN")
	}
	var addrs []string
	for _, key := range machines {
		addrs = append(addrs, s.Nodes[key].IP)
	}
	slices.Sort(addrs)
	return s.Answers(at, "web.service", "NOERROR "+strings.Join(addrs, " "))
}
