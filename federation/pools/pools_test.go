package pools

import (
	"context"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/federation"
	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/lan"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/test/memnet"
	"consul.internal/wan"
)

// fakeRouter is a Router that answers with a list of datacenters and counts the calls.
type fakeRouter struct {
	names   []string
	asked   int
	err     error
	servers atomic.Int64 // length of the last list
}

func (s *fakeRouter) Call(_ context.Context, method string, _, out any) error {
	if method != rpc.CatalogDatacenters.Name {
		return fmt.Errorf("unexpected %s", method)
	}
	s.asked++
	if s.err != nil {
		return s.err
	}
	out.(*rpc.DatacentersReply).Datacenters = slices.Clone(s.names)
	return nil
}

func (s *fakeRouter) SetServers(list []federation.Server)   { s.servers.Store(int64(len(list))) }
func (s *fakeRouter) To(string) rpc.Caller                  { return s }
func (s *fakeRouter) Unlisted(federation.Server) rpc.Caller { return nil }

func (s *fakeRouter) Identify(context.Context, federation.Server, bool) *rpc.RaftStatsReply {
	return nil
}

type fakeViews struct{ mirrored, set []string }

func (v *fakeViews) Mirrored() []string            { return v.mirrored }
func (v *fakeViews) SetDatacenters(names []string) { v.set = slices.Sorted(slices.Values(names)) }

// config returns the configuration of an agent without files.
func config(name, id, ip string, server bool) Config {
	c := Config{LAN: lan.DefaultConfig(), WAN: wan.DefaultConfig()}
	c.LAN.Identity = lan.Identity{Name: name, ID: id, Datacenter: "dc1", Build: "1.21.0", Server: server, ServerPort: 8300}
	at := netip.MustParseAddr(ip)
	c.LAN.Gossip.Bind, c.LAN.Gossip.Advertise = netip.AddrPortFrom(at, 8301), netip.AddrPortFrom(at, 8301)
	c.LAN.RetryInterval = time.Second
	if server {
		c.LAN.Identity.WANPort = 8302
		c.WAN.Identity = c.LAN.Identity
		c.WAN.Gossip.Bind, c.WAN.Gossip.Advertise = netip.AddrPortFrom(at, 8302), netip.AddrPortFrom(at, 8302)
	}
	return c
}

func deps(t *testing.T) Deps {
	return Deps{
		Leads:       func() bool { return true },
		Cluster:     func() (id, origin string) { return "", "" },
		Data:        func() lan.Data { return lan.Data{} },
		Heartbeat:   func() (cluster string, at time.Time) { return },
		Followed:    func() []string { return nil },
		Order:       func() []string { return nil },
		Unsynced:    func() bool { return false },
		FlushDNS:    func(string) int { return 0 },
		AddressLost: func() bool { return false },
		Logger:      zap.NewNop(), Services: func() iter.Seq2[string, []string] { return func(func(string, []string) bool) {} },
		ClusterID: func() string { return "" }, ServersSet: func() {}, NewServer: func() {}, GaveUp: func(err error) { t.Error(err) },
	}
}

// TestPoolsBeforeOpen checks that all methods of the pools work before Open.
func TestPoolsBeforeOpen(t *testing.T) {
	p := New(config("s1", "id", "10.0.0.1", true), deps(t))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, ok := p.Opened(ended); ok {
		t.Error("Opened reports true before Open")
	}
	if _, ok := p.Address("id"); ok || len(p.Servers())+len(p.Peers())+len(p.Members(false))+p.Size()+p.Others() != 0 || !p.Alone() {
		t.Error("there are other members before Open")
	}
	if err := p.Fire("e", nil); fault.Of(err) != fault.Unavailable {
		t.Errorf("Fire: %v", err)
	}
	if err := p.ForceLeave(t.Context(), &rpc.ForceLeaveRequest{Node: "x"}); fault.Of(err) != fault.Unavailable {
		t.Errorf("ForceLeave: %v", err)
	}
	if err := p.ForgetDatacenter("dc2"); fault.Of(err) != fault.Unavailable {
		t.Errorf("ForgetDatacenter: %v", err)
	}
	if got := p.Keyring(t.Context(), &rpc.KeyringRequest{}); len(got) != 0 {
		t.Errorf("Keyring: %v", got)
	}
	if got := fmt.Sprint(p.Datacenters()); got != "[dc1]" {
		t.Errorf("datacenters %s", got)
	}
	if m := p.Self(false); m.Name != "s1" || m.Addr != "10.0.0.1" || m.Port != 8301 || m.Status != 1 || m.Tags["id"] != "id" {
		t.Errorf("its own member entry is %+v", m)
	}
	if m := p.Members(true); len(m) != 1 || m[0].Name != "s1.dc1" || m[0].Port != 8302 {
		t.Errorf("the WAN members are %+v", m)
	}
	if _, err := p.Join(t.Context(), []string{"10.0.0.2"}, false); fault.Of(err) != fault.Unavailable {
		t.Errorf("Join: %v", err)
	}
	if got := p.Stats(); got["serf_lan"]["members"] != "0" || got["serf_wan"] != nil {
		t.Errorf("stats %v", got)
	}
	if err := p.Close(); err != nil {
		t.Error(err)
	}
}

func nodeID(i int) string { return fmt.Sprintf("00000000-0000-4000-8000-%012d", i) }

// TestTwoServers checks that two servers find each other and call the hooks, and that a
// server that leaves is removed.
func TestTwoServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(1)
		defer net.Close()
		var found atomic.Int64
		var routers [2]fakeRouter
		told := &routers[0].servers
		var all [2]*Pools
		for i := range all {
			s := config(fmt.Sprint("s", i), nodeID(i), fmt.Sprint("10.0.0.", i+1), true)
			if i > 0 {
				s.LAN.RetryJoin = []string{"10.0.0.1"}
			}
			d := deps(t)
			d.Network = net.Host(fmt.Sprint("10.0.0.", i+1))
			if i == 0 {
				d.NewServer = func() { found.Add(1) }
			}
			all[i] = New(s, d)
			all[i].Use(&routers[i], &fakeViews{})
			if err := all[i].Open(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		synctest.Wait()
		first := all[0]
		if first.Size() != 2 || first.Others() != 1 || first.Alone() || found.Load() != 2 || told.Load() != 2 {
			t.Errorf("%d members, %d others, alone %t, NewServer called %d times, %d servers in Servers",
				first.Size(), first.Others(), first.Alone(), found.Load(), told.Load())
		}
		if at, ok := first.Address(nodeID(1)); !ok || at != "10.0.0.2:8300" {
			t.Errorf("the other server is at %q", at)
		}
		if m := first.Members(true); len(m) != 2 {
			t.Errorf("the WAN pool has %+v", m)
		}
		if err := all[1].WAN().Leave(t.Context()); err != nil {
			t.Error(err)
		}
		if err := all[1].LAN().Leave(t.Context()); err != nil {
			t.Error(err)
		}
		if err := all[1].Close(); err != nil {
			t.Error(err)
		}
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if !first.Alone() || told.Load() != 1 {
			t.Errorf("after the leave: alone %t, %d servers in Servers", first.Alone(), told.Load())
		}
		if err := first.Close(); err != nil {
			t.Error(err)
		}
	})
}

// TestKnownDatacenters checks that a client agent asks its servers for the list of
// datacenters at most once a second, and remembers for a while those that only one
// server listed.
func TestKnownDatacenters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := &fakeRouter{names: []string{"dc1", "dc2"}}
		views := &fakeViews{mirrored: []string{"dc8", "dc9"}}
		p := New(config("c", "id", "10.0.0.9", false), deps(t))
		p.Use(servers, views)
		if got := strings.Join(p.Datacenters(), " "); got != "dc1 dc8 dc9" {
			t.Errorf("datacenters without servers: %s", got)
		}
		known := func(dc string) bool {
			verdict, err := p.Decide(t.Context(), dc)
			if err != nil {
				t.Error(err)
			}
			return verdict == roster.Exists
		}
		for range 5 {
			if !known("dc2") || known("dc3") {
				t.Error("dc2 is not known, or dc3 is")
			}
		}
		if servers.asked != 1 {
			t.Errorf("%d calls at once, want 1", servers.asked)
		}
		if got := strings.Join(p.Datacenters(), " "); got != "dc1 dc2 dc8 dc9" || strings.Join(views.set, " ") != got {
			t.Errorf("datacenters are %s, the hook got %v", got, views.set)
		}
		servers.names = []string{"dc1"} // as a server returns it that has just started
		time.Sleep(datacentersFresh)
		known("dc3")
		if servers.asked != 2 || !known("dc2") {
			t.Errorf("asked %d times, want 2, and dc2 known", servers.asked)
		}
		time.Sleep(datacentersExpiry + time.Second)
		known("dc3")
		if known("dc2") {
			t.Error("dc2 is still known after datacentersExpiry")
		}
		if got := strings.Join(views.set, " "); got != "dc1" {
			t.Errorf("datacenters that only the saved names have did not expire: %s", got)
		}
		servers.err = fault.Newf(fault.NoLeader, "No cluster leader")
		time.Sleep(datacentersFresh)
		if _, err := p.Decide(t.Context(), "dc2"); fault.Of(err) != fault.NoLeader {
			t.Errorf("without an answer: %v", err)
		}
	})
}

func TestWANEventText(t *testing.T) {
	if wanEventText(gossip.Failed) != "Handled event for server in area: member-failed" {
		t.Error("the text of the log line has changed, which users search for")
	}
}

// answeringRouter reaches every server, and each names the same raft cluster.
type answeringRouter struct {
	fakeRouter
	cluster string
}

func (r *answeringRouter) Identify(context.Context, federation.Server, bool) *rpc.RaftStatsReply {
	return &rpc.RaftStatsReply{ClusterID: r.cluster}
}

func TestServerAnswersUnlessItNamesAnotherCluster(t *testing.T) {
	var server lan.Server
	server.Cluster = "ours"
	for named, want := range map[string]bool{"ours": true, "": true, "other": false} {
		p := &Pools{router: &answeringRouter{cluster: named}}
		if got := p.answers(t.Context(), server, true); got != want {
			t.Errorf("a server that names the cluster %q answers: %t, want %t", named, got, want)
		}
	}
}
