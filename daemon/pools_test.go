package daemon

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

	"consul.internal/configs"
	"consul.internal/federation"
	"consul.internal/gossip"
	"consul.internal/internal/fault"
	"consul.internal/lan"
	"consul.internal/rpc"
	"consul.internal/test/memnet"
	"go.uber.org/zap"
)

// datacenterLister is an rpc.Caller that returns a list of datacenters and counts the
// calls.
type datacenterLister struct {
	names []string
	asked int
	err   error
}

func (s *datacenterLister) Call(_ context.Context, method string, _, out any) error {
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

// settings returns the configuration of an agent with the given name and address.
func settings(name, ip string, server bool) *configs.Settings {
	s := &configs.Settings{Dev: true} // without files
	s.Node.Name, s.Node.Datacenter, s.Server.Enabled = name, "dc1", server
	s.Ports.Server, s.Ports.SerfLAN = 8300, 8301
	at := netip.MustParseAddr(ip)
	s.Addresses.Bind, s.Addresses.AdvertiseLAN, s.Addresses.AdvertiseWAN = at, at, at
	s.Addresses.SerfLAN = netip.AddrPortFrom(at, 8301)
	s.Joining.Interval, s.Gossip.ReconnectTimeout = time.Second, 8*time.Hour
	if server {
		s.Ports.SerfWAN, s.Addresses.SerfWAN = 8302, netip.AddrPortFrom(at, 8302)
		s.Joining.IntervalWAN, s.Gossip.ReconnectWAN = time.Second, 8*time.Hour
	}
	return s
}

func deps(t *testing.T) poolDeps {
	return poolDeps{
		Logger: zap.NewNop(), Caller: &datacenterLister{names: []string{"dc1"}},
		Services:  func() iter.Seq2[string, []string] { return func(func(string, []string) bool) {} },
		ClusterID: func() string { return "" }, Mirrored: func() []string { return nil },
		Tell: poolHooks{
			Servers: func([]federation.Server) {}, NewServer: func() {}, Datacenters: func([]string) {},
			GaveUp: func(err error) { t.Error(err) },
		},
	}
}

// TestPoolsBeforeOpen checks that all methods of the pools work before Open.
func TestPoolsBeforeOpen(t *testing.T) {
	p := newPools(settings("s1", "10.0.0.1", true), "id", deps(t))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, ok := p.Cluster().Opened(ended); ok {
		t.Error("Opened reports true before Open")
	}
	if _, ok := p.Cluster().Address("id"); ok || len(p.Cluster().Candidates())+len(p.Cluster().Members())+p.Size()+p.Others() != 0 || !p.Alone() {
		t.Error("there are other members before Open")
	}
	o := p.Operations()
	if err := o.Fire("e", nil); fault.Of(err) != fault.Unavailable {
		t.Errorf("Fire: %v", err)
	}
	if err := o.ForceLeave(t.Context(), &rpc.ForceLeaveRequest{Node: "x"}); fault.Of(err) != fault.Unavailable {
		t.Errorf("ForceLeave: %v", err)
	}
	if err := o.ForgetDatacenter("dc2"); fault.Of(err) != fault.Unavailable {
		t.Errorf("ForgetDatacenter: %v", err)
	}
	if got := o.Keyring(t.Context(), &rpc.KeyringRequest{}); len(got) != 0 {
		t.Errorf("Keyring: %v", got)
	}
	if got := fmt.Sprint(o.Datacenters(), p.Datacenters()); got != "[dc1] [dc1]" {
		t.Errorf("datacenters %s", got)
	}
	if m := p.MemberList().Self(false); m.Name != "s1" || m.Addr != "10.0.0.1" || m.Port != 8301 || m.Status != statusAlive || m.Tags["id"] != "id" {
		t.Errorf("its own member entry is %+v", m)
	}
	if m := p.MemberList().Members(true); len(m) != 1 || m[0].Name != "s1.dc1" || m[0].Port != 8302 {
		t.Errorf("the WAN members are %+v", m)
	}
	if _, err := p.MemberList().Join(t.Context(), []string{"10.0.0.2"}, false); fault.Of(err) != fault.Unavailable {
		t.Errorf("Join: %v", err)
	}
	if got := p.MemberList().Stats(); got["serf_lan"]["members"] != "0" || got["serf_wan"] != nil {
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
		var found, told atomic.Int64
		var all [2]*pools
		for i := range all {
			s := settings(fmt.Sprint("s", i), fmt.Sprint("10.0.0.", i+1), true)
			if i > 0 {
				s.Joining.LAN = []string{"10.0.0.1"}
			}
			d := deps(t)
			d.Network = net.Host(fmt.Sprint("10.0.0.", i+1))
			if i == 0 {
				d.Tell.NewServer = func() { found.Add(1) }
				d.Tell.Servers = func(list []federation.Server) { told.Store(int64(len(list))) }
			}
			all[i] = newPools(s, nodeID(i), d)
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
		if at, ok := first.Cluster().Address(nodeID(1)); !ok || at != "10.0.0.2:8300" {
			t.Errorf("the other server is at %q", at)
		}
		if m := first.MemberList().Members(true); len(m) != 2 {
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
		servers := &datacenterLister{names: []string{"dc1", "dc2"}}
		var views []string
		d := deps(t)
		d.Caller, d.Mirrored = servers, func() []string { return []string{"dc8", "dc9"} }
		d.Tell.Datacenters = func(names []string) { views = slices.Sorted(slices.Values(names)) }
		p := newPools(settings("c", "10.0.0.9", false), "id", d)
		if got := strings.Join(p.Datacenters(), " "); got != "dc1 dc8 dc9" {
			t.Errorf("datacenters without servers: %s", got)
		}
		known := func(dc string) bool {
			ok, err := p.Known(t.Context(), dc)
			if err != nil {
				t.Error(err)
			}
			return ok
		}
		for range 5 {
			if !known("dc2") || known("dc3") {
				t.Error("dc2 is not known, or dc3 is")
			}
		}
		if servers.asked != 1 {
			t.Errorf("%d calls at once, want 1", servers.asked)
		}
		if got := strings.Join(p.Datacenters(), " "); got != "dc1 dc2 dc8 dc9" || strings.Join(views, " ") != got {
			t.Errorf("datacenters are %s, the hook got %v", got, views)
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
		if got := strings.Join(views, " "); got != "dc1" {
			t.Errorf("datacenters that only the saved names have did not expire: %s", got)
		}
		servers.err = fault.Newf(fault.NoLeader, "No cluster leader")
		time.Sleep(datacentersFresh)
		if _, err := p.Known(t.Context(), "dc2"); fault.Of(err) != fault.NoLeader {
			t.Errorf("without an answer: %v", err)
		}
	})
}

// TestPoolConfig checks that the configured timers override the defaults of a pool, and
// that file names are set only if there is a data directory.
func TestPoolConfig(t *testing.T) {
	s := settings("s1", "10.0.0.1", true)
	s.Gossip.LAN = configs.GossipTiming{ProbeInterval: 3 * time.Second, SuspicionMult: 9}
	got, usual := lanConfig(s, "id"), lan.DefaultConfig()
	usual.Gossip.Timers.ProbeInterval, usual.Gossip.Timers.SuspicionMult = 3*time.Second, 9
	if got.Gossip.Timers != usual.Gossip.Timers {
		t.Errorf("timers %+v", got.Gossip.Timers)
	}
	if got.Gossip.SnapshotPath != "" || got.Gossip.Encryption.KeyringFile != "" {
		t.Error("files are named without a directory")
	}
	s.Dev, s.Paths.DataDir = false, "/d"
	at := []string{lanConfig(s, "id").Gossip.SnapshotPath, wanConfig(s, "id").Gossip.SnapshotPath, wanConfig(s, "id").RemovedPath}
	if got := strings.Join(at, " "); got != "/d/serf/local.snapshot /d/serf/remote.snapshot /d/serf/forgotten.json" {
		t.Errorf("files are %s", got)
	}
}

func TestVersionOf(t *testing.T) {
	for build, want := range map[string]string{"1.21.0:abc": "1.21.0", "1.21.0": "1.21.0", "": ""} {
		if got := versionOf(build); got != want {
			t.Errorf("%q: %q, want %q", build, got, want)
		}
	}
	if wanEventText(gossip.Failed) != "Handled event for server in area: member-failed" {
		t.Error("the text of the log line has changed, which users search for")
	}
}
