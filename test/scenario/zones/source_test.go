package zones_test

import (
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

// alterSOA changes the SOA records that a primary sends.
func alterSOA(p *zones.Primary, change func(*dns.SOA)) {
	p.Alter(func(_ *dns.Msg, replies []*dns.Msg) []*dns.Msg {
		for _, rr := range replies[0].Answer {
			if soa, ok := rr.(*dns.SOA); ok {
				change(soa)
			}
		}
		return replies
	})
}

func TestSecondaryZone(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1s2 1s3 2s1 2c1", func(string) string { return `primary_datacenter = "dc1"` }, func(s *lab.Sites) {
		const apex, at, all = "corp.example.", "192.0.2.5", "1s1 1s2 1s3 2s1 2c1"
		key := &dnszone.TSIGKey{Name: "xfer.", Algorithm: "hmac-sha256", Secret: "c2VjcmV0"}
		const refresh = 2 * time.Minute // too long to stand in for a NOTIFY
		const spread = 10 * time.Second // from the leader's transfer to all agents
		has := func(keys, answer string, serial uint32) lab.Look {
			return lab.All(s.Answers(keys, "a."+apex, answer), hasSerial(s, "2s1", apex, serial))
		}
		notify := func(from, secret string, rcode int) {
			s.T.Helper()
			m := new(dns.Msg).SetNotify(apex)
			wire, _ := m.Pack()
			if secret != "" {
				wire, _, _ = dns.TsigGenerate(m.SetTsig(key.Name, dns.HmacSHA256, 300, time.Now().Unix()), secret, "", false)
			}
			in := &rpc.ZoneNotifyRequest{Message: wire, From: netip.MustParseAddr(from)}
			if out := lab.Insist(s, "2c1", rpc.ZoneNotify, in); out.Rcode != rcode {
				s.T.Errorf("a NOTIFY from %s with the secret %q: %+v", from, secret, out)
			}
		}

		settings := &dnszone.Settings{Source: dnszone.Source{Primaries: []string{at}}}
		out := lab.Insist(s, "2c1", rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: apex, Create: true, Settings: settings, SourceKey: key})
		if !strings.Contains(out.Zone.Copy.Error, "primary 192.0.2.5:53: ") {
			s.T.Errorf("the reply has %+v", out.Zone.Copy)
		}
		s.Eventually(spread, "before the first transfer", has(all, "SERVFAIL", 0))

		l, err := s.Net.Host(at).Listen(s.T.Context(), at+":53")
		harness.Must(s.T, err)
		p := zones.NewPrimary(s.T, apex, key, 1, "a A 10.0.0.1")
		alterSOA(p, func(soa *dns.SOA) { soa.Refresh = uint32(refresh.Seconds()) })
		p.Serve(l)
		s.Eventually(time.Minute+spread, "after it", has(all, "NOERROR 10.0.0.1", 1))
		archive := s.Archive("1s1")

		p.Set(2, "a A 10.0.0.2")
		notify("192.0.2.6", "", dns.RcodeRefused)
		notify(at, "AAAA", dns.RcodeNotAuth)
		s.Consistently(spread, "after refused NOTIFY messages", has(all, "NOERROR 10.0.0.1", 1))
		notify("192.0.2.6", key.Secret, dns.RcodeSuccess)
		s.Eventually(spread, "after a signed NOTIFY", has(all, "NOERROR 10.0.0.2", 2))

		f, err := os.Open(archive)
		harness.Must(s.T, err)
		for _, name := range []string{"1s1", "1s2", "1s3"} {
			if s.Nodes[name].Store.IsLeader() {
				harness.Must(s.T, s.Nodes[name].Store.Restore(s.T.Context(), f), f.Close())
				break
			}
		}
		s.Eventually(refresh+time.Minute, "the next refresh after a restore", hasSerial(s, "1s1 1s2 1s3", apex, 2))
		s.Eventually(spread, "after a restore", has(all, "NOERROR 10.0.0.2", 2))
		s.Settle()

		p.Asked()
		s.Down("1s1", "1s2", "1s3")
		time.Sleep(time.Minute) // the length of the outage
		s.PromoteWith("2s1", "")
		s.WantPrimary("2s1", "dc2")
		s.Consistently(spread, "after a promotion", has("2s1 2c1", "NOERROR 10.0.0.2", 2))
		p.Set(3, "a A 10.0.0.3")
		notify(at, "", dns.RcodeSuccess)
		s.Eventually(spread, "after a NOTIFY of the primary", has("2s1 2c1", "NOERROR 10.0.0.3", 3))
		if asked := strings.Join(p.Asked(), " "); strings.Contains(asked, "AXFR") {
			s.T.Errorf("the new primary has asked for %s", asked)
		}

		p.Set(4, "a A 10.0.0.4")
		alterSOA(p, func(soa *dns.SOA) { soa.Expire = 120 })
		notify(at, "", dns.RcodeSuccess)
		current := has("2s1 2c1", "NOERROR 10.0.0.4", 4)
		s.Eventually(spread, "with a short expiry", current)
		s.Consistently(3*time.Minute, "while the primary answers", current)
		harness.Must(s.T, l.Close())
		s.Eventually(2*time.Minute+spread, "after the expiry", has("2s1 2c1", "NOERROR stale 10.0.0.4", 4))

		lab.Insist(s, "2c1", rpc.ZoneDetach, &rpc.ZoneSourceRequest{Zone: apex, Force: true})
		s.Eventually(spread, "when it is writable", current)
	})
}
