package membership_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/gossip"
	"consul.internal/httpapi/situation"
	"consul.internal/model/condition"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/store"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func TestMain(m *testing.M) { lab.Main(m) }

// setup is the way in which the machines of a site are configured.
type setup string

const (
	plain    setup = "plain"
	secured  setup = "secured" // by hand, with ACLs and a gossip key
	enrolled setup = "enrolled"
)

var (
	byHand   = []setup{plain, secured}
	allKinds = []setup{plain, secured, enrolled}
)

const securedHCL = `encrypt = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
	acl { enabled = true, default_policy = "deny", tokens { initial_management = %[1]q, agent = %[1]q, dns = %[1]q,
		config_file_service_registration = %[1]q } }`

// site is the datacenter fra. Its servers are fra1 and so on, and each client agent has the service web.
type site struct {
	*lab.Cluster
	fleet *lab.Fleet // nil unless the site is enrolled
	setup setup
	token string
	ids   int // counts the node IDs of wiped machines
}

// withSite runs test for each setup, when the servers vote, the client agent c1 has joined and the key has the value "old".
// By hand, each machine joins the host names of those servers.
func withSite(t *testing.T, setups []setup, servers int, test func(*site)) {
	for _, how := range setups {
		t.Run(string(how), func(t *testing.T) {
			t.Parallel()
			if how != plain {
				harness.Long(t, "repeats the plain setup")
			}
			keys := []string{"fra1", "fra2", "fra3", "fra4", "fra5"}[:servers]
			run := func(s *site) {
				s.Eventually(time.Minute, "the site has formed", s.hasVoters(keys...), s.writes("c1", "old"), s.gives("fra1", "c1"))
				s.Settle()
				test(s)
			}
			if how == enrolled {
				lab.WithFleet(t, func(f *lab.Fleet) {
					for _, key := range keys[1:] {
						f.Enrol(key, trust.Server, "fra")
					}
					f.Enrol("c1", trust.Client, "fra")
					run(&site{Cluster: f.Cluster, fleet: f, setup: how, token: f.Root})
				})
				return
			}
			lab.Bubble(t, func(t *testing.T) {
				s := &site{Cluster: lab.NewCluster(t), setup: how, token: lab.RootToken}
				for _, key := range keys {
					s.addServer(key, servers, keys...)
				}
				s.addClient("c1", keys...)
				s.Up(s.Order...)
				run(s)
			})
		})
	}
}

func (s *site) add(spec lab.Spec) *lab.Node {
	spec.Flags = append(spec.Flags, "-datacenter=fra")
	if s.setup == secured {
		spec.Flags = append(spec.Flags, "-hcl="+fmt.Sprintf(securedHCL, s.token))
	}
	return s.Add(spec)
}

func (s *site) addServer(key string, expect int, join ...string) *lab.Node {
	return s.add(lab.Spec{Key: key, Server: true, Expect: expect, Join: join})
}

func (s *site) addClient(key string, join ...string) *lab.Node {
	return s.add(lab.Spec{Key: key, Join: join, Flags: []string{`-hcl=service { name = "web" }`}})
}

// pass lets fake time pass.
func (*site) pass(d time.Duration) { time.Sleep(d) }

// stop ends agents as a signal does, without a leave.
func (s *site) stop(keys ...string) {
	s.T.Helper()
	for _, key := range keys {
		s.Must(s.Stop(s.Nodes[key]))
	}
}

// restart ends an agent as "systemctl restart" does, and starts it with further flags.
func (s *site) restart(key string, flags ...string) {
	s.T.Helper()
	n := s.Nodes[key]
	n.AnnounceRestart(s.T.Context())
	s.stop(key)
	n.Args = append(n.Args, flags...)
	s.Up(key)
}

// wipe empties the data directories of stopped agents, which gives them new node IDs.
func (s *site) wipe(keys ...string) {
	s.T.Helper()
	for _, key := range keys {
		s.ids++
		s.Nodes[key].ID = fmt.Sprintf("00000000-0000-4000-9000-%012d", s.ids)
		s.Must(os.RemoveAll(s.Nodes[key].Dir()))
	}
}

// rotate gives each stopped machine the address of the next one.
func (s *site) rotate(keys ...string) {
	var ips []string
	for _, key := range keys {
		s.Nodes[key].AwaitExit()
		ips = append(ips, s.Nodes[key].IP)
	}
	for i, key := range keys {
		s.Move(s.Nodes[key], ips[(i+1)%len(ips)])
	}
}

// recoverAlone makes a stopped server the only voter, as "consul operator raft recover" does.
func (s *site) recoverAlone(key string) {
	s.T.Helper()
	n := s.Nodes[key]
	r := harness.Good(store.OpenRecovery(n.Dir()))(s.T)
	s.Must(errors.Join(r.Write([]store.Peer{{ID: n.ID, Address: n.IP + ":8300"}}), r.Close()))
}

// request sends an HTTP request with the management token. A status other than 200 is an error.
func (s *site) request(at, line string) (string, error) {
	status, body := s.Nodes[at].Send(s.token, line)
	return body, lab.Unless(status == http.StatusOK, "%.40s at %s: %d %s", line, at, status, body)
}

func (s *site) must(at, line string) string {
	s.T.Helper()
	return harness.Good(s.request(at, line))(s.T)
}

// backup returns the path of a snapshot of the site.
func (s *site) backup() string { return s.backupOf("fra1") }

func (s *site) backupOf(server string) string {
	s.T.Helper()
	return harness.Write(s.T, filepath.Join(s.T.TempDir(), "backup.snap"), s.must(server, "GET /v1/snapshot"))
}

// restoreAtStart makes a machine bootstrap from a snapshot.
func (s *site) restoreAtStart(key, backup string) {
	s.Nodes[key].Args = append(s.Nodes[key].Args, "-restore="+backup)
}

// restoreByCommand does what "consul snapshot restore" does.
func (s *site) restoreByCommand(at, backup string) {
	s.T.Helper()
	s.must(at, "PUT /v1/snapshot "+string(harness.Good(os.ReadFile(backup))(s.T)))
}

func (s *site) writes(at, value string) lab.Look {
	return func() error {
		_, err := s.request(at, "PUT /v1/kv/key "+value)
		return err
	}
}

func (s *site) reads(at, want string) lab.Look {
	return func() error {
		got, err := s.request(at, "GET /v1/kv/key?raw")
		return errors.Join(err, lab.Unless(got == want, "the key at %s is %q, want %q", at, got, want))
	}
}

// answers holds if the current answer for a name has exactly the addresses of the machines.
func (s *site) answers(at, name string, machines ...string) lab.Look {
	return func() error {
		var ips []string
		for _, key := range machines {
			ips = append(ips, s.Nodes[key].IP)
		}
		slices.Sort(ips)
		got, want := s.Nodes[at].Ask(name), strings.Join(append([]string{"NOERROR"}, ips...), " ")
		return lab.Unless(got == want || (len(ips) == 0 && got == "NXDOMAIN"), "%s at %s is %q, want %q", name, at, got, want)
	}
}

// gives is answers for the service web. Enrolled servers have that service too, so there only the given machines are looked for.
func (s *site) gives(at string, machines ...string) lab.Look {
	if s.setup != enrolled {
		return s.answers(at, "web.service", machines...)
	}
	return func() error {
		got := strings.Fields(s.Nodes[at].Ask("web.service"))
		lacks := func(key string) bool { return !slices.Contains(got, s.Nodes[key].IP) }
		return lab.Unless(!slices.Contains(got, "stale") && !slices.ContainsFunc(machines, lacks), "web at %s is %v, want %v", at, got, machines)
	}
}

// raftServers returns the raft configuration as a server has it.
func (s *site) raftServers(at string) []*rpc.RaftServer {
	out, err := s.Nodes[at].Store.Members().Configuration(s.T.Context())
	if err != nil {
		return nil
	}
	return out.Servers
}

// hasVoters holds if raft at the first machine has exactly these servers, as voters at their present addresses.
func (s *site) hasVoters(keys ...string) lab.Look {
	return func() error {
		var got, want []string
		for _, sv := range s.raftServers(keys[0]) {
			got = append(got, fmt.Sprint(sv.ID, " ", sv.Address, " ", sv.Voter))
		}
		for _, key := range keys {
			want = append(want, fmt.Sprint(s.Nodes[key].ID, " ", s.Nodes[key].IP, ":8300 true"))
		}
		slices.Sort(got)
		slices.Sort(want)
		return lab.Unless(slices.Equal(got, want), "raft at %s has %q, want %q", keys[0], got, want)
	}
}

// countsVoters holds if raft at a server has so many voters, wherever they are.
func (s *site) countsVoters(at string, want int) lab.Look {
	return func() error {
		got := len(slices.DeleteFunc(s.raftServers(at), func(sv *rpc.RaftServer) bool { return !sv.Voter }))
		return lab.Unless(got == want, "raft at %s has %d voters, want %d", at, got, want)
	}
}

// lists holds if an agent's pool has a member in a status. gossip.StatusNone means that it lacks the member.
func (s *site) lists(at, name string, want gossip.Status) lab.Look {
	return func() error {
		m, _ := s.Nodes[at].Pools.LAN().Member(name)
		return lab.Unless(m.Status == want, "%s lists %s as %s, want %s", at, name, m.Status, want)
	}
}

// areEmpty holds if none of the servers has a raft log.
func (s *site) areEmpty(keys ...string) lab.Look {
	return func() (err error) {
		for _, key := range keys {
			servers := s.raftServers(key)
			err = errors.Join(err, lab.Unless(len(servers) == 0, "%s is in a cluster of %d servers, want none", key, len(servers)))
		}
		return err
	}
}

// reports holds if the status at an agent has a finding with a code and a text.
func (s *site) reports(at string, code condition.Code, text string) lab.Look {
	return func() error {
		body, err := s.request(at, "GET "+situation.Path)
		var r situation.Report
		err = errors.Join(err, json.Unmarshal([]byte(body), &r))
		found := slices.ContainsFunc(r.Findings, func(f situation.Finding) bool { return f.Code == code && strings.Contains(f.Text+f.Next, text) })
		return errors.Join(err, lab.Unless(found, "the status at %s is %s, want %s with %q", at, body, code, text))
	}
}
