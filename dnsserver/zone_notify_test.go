package dnsserver

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/test/zones"
)

func secondaryZone(t *testing.T) *dnszone.Zone {
	return zones.New(t, "z", dnszone.Settings{Source: dnszone.Source{Primaries: []string{"10.0.0.5"}}})
}

// notifyLeader confirms the NOTIFY messages that a Server forwards, and counts them by their sender.
type notifyLeader map[netip.Addr]int

func (l notifyLeader) Call(_ context.Context, _ string, in, out any) (err error) {
	m, request := new(dns.Msg), in.(*rpc.ZoneNotifyRequest)
	l[request.From]++
	if err = m.Unpack(request.Message); err == nil {
		out.(*rpc.ZoneNotifyReply).Message, err = new(dns.Msg).SetReply(m).Pack()
	}
	return err
}

func TestNotifyIsForwardedAndLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := ownNames(t, nil, secondaryZone(t))
		leader, flooder := notifyLeader{}, netip.MustParseAddr("192.0.2.1")
		s.deps.Caller = leader
		wire, _ := new(dns.Msg).SetNotify("z.").Pack()
		for range 10 * notifiesPerSecond {
			s.respond(wire, make([]byte, udpBuffer), client{addr: flooder})
		}
		for name, want := range map[string]int{"Z.": dns.RcodeSuccess, "a.z.": dns.RcodeNotImplemented, "y.": dns.RcodeNotImplemented} {
			if r := ask(t, s, new(dns.Msg).SetNotify(name), false); r.Rcode != want || r.Opcode != dns.OpcodeNotify {
				t.Errorf("reply to NOTIFY for %s = %v, want opcode NOTIFY and %s", name, r, dns.RcodeToString[want])
			}
		}
		if leader[local] != 1 || leader[flooder] == 0 || leader[flooder] > 2*notifiesPerSecond {
			t.Errorf("the leader has got %v", leader)
		}
	})
}

// TestSecondaryZoneExpires asks repeatedly, so that the fast path has the answer when the zone expires.
func TestSecondaryZoneExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		z := secondaryZone(t)
		s, dir := ownNames(t, nil, z)
		want := func(rcode int, info uint16) {
			t.Helper()
			for range 3 {
				if r := ask(t, s, withEDNS(question("a.z.", dns.TypeA), 1232, false), false); r.Rcode != rcode || extended(r) != info {
					t.Fatalf("want code %d with the extended error %d, got %v", rcode, info, r)
				}
			}
		}
		if r := ask(t, s, question("a.z.", dns.TypeA), false); r.Rcode != dns.RcodeServerFailure {
			t.Errorf("before the first transfer: %v", r)
		}
		to := z.Receive(false)
		_ = to.Add(&dns.A{Hdr: dns.RR_Header{Name: "a.z.", Rrtype: dns.TypeA, Class: dns.ClassINET}, A: []byte{10, 0, 0, 1}})
		c, err := to.Finish(z.SOA(), "consul.")
		if err != nil {
			t.Fatal(err)
		}
		for index := uint64(8); index < 10; index++ {
			status := dnszone.CopyStatus{Transferred: 1, Expires: dnszone.UnixTime(time.Now().Unix() + 5)}
			p, _, _ := z.Copied(c, status, dnszone.Stamp{Now: time.Now()})
			if z, err = z.Apply(p); err != nil {
				t.Fatal(err)
			}
			dir.Apply(changefeed.Batch{Index: index, Changes: zones.Feed(z)})
			c = nil
			time.Sleep(4 * time.Second)
			want(dns.RcodeSuccess, 0)
			time.Sleep(1100 * time.Millisecond)
			want(dns.RcodeSuccess, dns.ExtendedErrorCodeStaleAnswer)
		}
	})
}
