package historyops_test

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/servertest"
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
