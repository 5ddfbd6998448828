package historyops_test

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/model/capability"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/store"
	"consul.internal/test/harness"
	"consul.internal/test/servertest"
	"consul.internal/test/stubs"
)

// updater creates a zone, and returns a function that changes one of its 1,000 addresses by a DNS update.
func (s site) updater() func(n int) {
	s.zone(nil, "set a.keys.example A 10.0.0.1")
	k := servertest.Do(s.t, s, rpc.TSIGCreate, servertest.KeyRequest(master, "dhcp")).Key
	return func(n int) {
		header := dns.RR_Header{Name: fmt.Sprintf("h%d.%s", n%1000, k.Zone), Rrtype: dns.TypeA, Ttl: 60}
		record := []dns.RR{&dns.A{Hdr: header, A: net.IP{10, byte(n >> 16), byte(n >> 8), byte(n)}}}
		m := new(dns.Msg).SetUpdate(k.Zone)
		m.RemoveRRset(record)
		m.Insert(record)
		wire, _, err := dns.TsigGenerate(m.SetTsig(k.Name, k.Algorithm+".", 300, time.Now().Unix()), k.Secret, "", false)
		if out := servertest.Do(s.t, s, rpc.ZoneUpdate, &rpc.ZoneUpdateRequest{Message: wire}); err != nil || out.Rcode != dns.RcodeSuccess {
			s.t.Fatal(err, out.Reason)
		}
	}
}

func TestBusyDHCPServer(t *testing.T) { sendUpdates(t, 5200) }

func TestLoadOfUpdates(t *testing.T) {
	harness.Long(t, "100,000 DNS updates")
	harness.NotInCI(t, "TestBusyDHCPServer reaches the same limit")
	sendUpdates(t, 100_000)
}

func sendUpdates(t *testing.T, count int) {
	withSite(t, func(t *testing.T, s site) {
		update := s.updater()
		s.zone(nil, "delete a.keys.example")
		mistake, others := s.newest(), len(s.list(master, ""))
		for n := range count {
			update(n)
		}
		kept, listed := len(s.St.State().Journal().All())-others, s.list(master, "")
		t.Logf("the history keeps %d of %d updates", kept, count)
		if kept < 4500 || kept > 5000 || len(listed) != others+10 || listed[0].Author.String() != "dhcp (TSIG key)" {
			t.Errorf("%d changes are listed, the newest by %s", len(listed), listed[0].Author)
		}
		s.undo(master, mistake)
	})
}

// TestLoadOfWrites measures for docs/internals/performance.md. The writes to one server with a log on disk take turns with and without the
// history, which is off while the gossip pool has a server of release 0.3.0.
func TestLoadOfWrites(t *testing.T) {
	harness.Long(t, "a measurement")
	harness.NotInCI(t, "a measurement")
	cfg := store.DefaultConfig()
	cfg.NodeID, cfg.Bootstrap, cfg.DataDir = servertest.N1ID, true, t.TempDir()
	addr, wire := raft.NewInmemTransport("127.0.0.1:8300")
	wire.Connect(addr, wire)
	var off atomic.Bool
	st, err := store.New(cfg, stubs.Store(cfg, store.Deps{Logger: zap.NewNop(), Transport: wire, Pool: func() []store.Candidate {
		if !off.Load() {
			return nil
		}
		return []store.Candidate{{ID: "b", Name: "old", Status: "alive", Level: capability.Zones}}
	}}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = st.Close() })
	if err := errors.Join(st.Open(t.Context()), st.Ready(t.Context())); err != nil {
		t.Fatal(err)
	}
	srv := server.New(backend.Config{Datacenter: "dc1", RPCHoldTimeout: time.Minute}, servertest.Deps(st, zap.NewNop()))
	s := site{servertest.Site{Server: srv, St: st}, t}
	entry := func(n int) { s.entry(fmt.Sprintf(`{"Kind":"traffic-policy","Name":"web","MaxStale":"%dm"}`, n%100+10)) }
	for name, write := range map[string]func(int){"DNS update": s.updater(), "traffic policy": entry} {
		const each = 2000
		var took [2][]time.Duration
		had := len(st.State().Journal().All())
		for n := range 2 * each {
			off.Store(n%2 == 0)
			began := time.Now()
			write(n)
			took[n%2] = append(took[n%2], time.Since(began))
		}
		if got := len(st.State().Journal().All()) - had; got != each {
			t.Errorf("%s: %d writes are in the history, want %d", name, got, each)
		}
		slices.Sort(took[0])
		slices.Sort(took[1])
		without, with := took[0][each/2], took[1][each/2]
		t.Logf("%s: %v without the history, %v with it, ratio %.3f", name, without, with, float64(with)/float64(without))
	}
}
