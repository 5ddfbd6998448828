package zones_test

import (
	"net/netip"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/zones"
)

func TestSecondaryZone(t *testing.T) {
	t.Parallel()
	lab.WithSites(t, "1s1 1s2 1s3 2s1 2c1", func(string) string { return `primary_datacenter = "dc1"` }, func(s *lab.Sites) {
		const apex, at, all = "corp.example.", "192.0.2.5", "1s1 1s2 1s3 2s1 2c1"
		key := &dnszone.TSIGKey{Name: "xfer.", Algorithm: "hmac-sha256", Secret: "c2VjcmV0"}
		want := func(when, keys, answer string, serial uint32) {
			s.T.Helper()
			time.Sleep(10 * time.Second)
			s.Expect(when, keys, "a."+apex, answer)
			if _, z := s.Nodes["2s1"].Store.State().Zone(nil, apex); z.Serial != serial {
				s.T.Errorf("%s: the serial is %d, want %d", when, z.Serial, serial)
			}
		}
		notify := func(from, secret string, rcode int) {
			s.T.Helper()
			m := new(dns.Msg).SetNotify(apex)
			wire, _ := m.Pack()
			if secret != "" {
				wire, _, _ = dns.TsigGenerate(m.SetTsig(key.Name, dns.HmacSHA256, 300, time.Now().Unix()), secret, "", false)
			}
			if out := lab.Insist(s, "2c1", rpc.ZoneNotify, &rpc.ZoneNotifyRequest{Message: wire, From: netip.MustParseAddr(from)}); out.Rcode != rcode {
				s.T.Errorf("a NOTIFY from %s with the secret %q: %+v", from, secret, out)
			}
		}

		settings := &dnszone.Settings{Source: dnszone.Source{Primaries: []string{at}}}
		out := lab.Insist(s, "2c1", rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: apex, Create: true, Settings: settings, SourceKey: key})
		if !strings.Contains(out.Zone.Copy.Error, "primary 192.0.2.5:53: ") {
			s.T.Errorf("the reply has %+v", out.Zone.Copy)
		}
		want("before the first transfer", all, "SERVFAIL", 0)

		l, err := s.Net.Host(at).Listen(s.T.Context(), at+":53")
		harness.Must(s.T, err)
		p := zones.NewPrimary(s.T, apex, key, 1, "a A 10.0.0.1")
		p.Serve(l)
		time.Sleep(time.Minute)
		want("after it", all, "NOERROR 10.0.0.1", 1)
		archive := s.Archive("1s1")

		p.Set(2, "a A 10.0.0.2")
		notify("192.0.2.6", "", dns.RcodeRefused)
		notify(at, "AAAA", dns.RcodeNotAuth)
		want("after refused NOTIFY messages", all, "NOERROR 10.0.0.1", 1)
		notify("192.0.2.6", key.Secret, dns.RcodeSuccess)
		want("after a signed NOTIFY", all, "NOERROR 10.0.0.2", 2)

		f, err := os.Open(archive)
		harness.Must(s.T, err)
		for _, name := range []string{"1s1", "1s2", "1s3"} {
			if s.Nodes[name].Store.IsLeader() {
				harness.Must(s.T, s.Nodes[name].Store.Restore(s.T.Context(), f), f.Close())
				break
			}
		}
		time.Sleep(11 * time.Minute)
		want("after a restore", all, "NOERROR 10.0.0.2", 2)

		p.Asked()
		s.Down("1s1", "1s2", "1s3")
		time.Sleep(time.Minute)
		harness.Must(s.T, func() error { _, err := s.TryPromote("2s1", rpc.PromoteRequest{}); return err }())
		s.WantPrimary("2s1", "dc2")
		want("after a promotion", "2s1 2c1", "NOERROR 10.0.0.2", 2)
		p.Set(3, "a A 10.0.0.3")
		notify(at, "", dns.RcodeSuccess)
		want("after a NOTIFY of the primary", "2s1 2c1", "NOERROR 10.0.0.3", 3)
		if asked := strings.Join(p.Asked(), " "); strings.Contains(asked, "AXFR") {
			s.T.Errorf("the new primary has asked for %s", asked)
		}

		p.Set(4, "a A 10.0.0.4")
		p.Alter(func(_ *dns.Msg, replies []*dns.Msg) []*dns.Msg {
			for _, rr := range replies[0].Answer {
				if soa, ok := rr.(*dns.SOA); ok {
					soa.Expire = 120
				}
			}
			return replies
		})
		notify(at, "", dns.RcodeSuccess)
		synctest.Wait()
		time.Sleep(3 * time.Minute)
		want("while the primary answers", "2s1 2c1", "NOERROR 10.0.0.4", 4)
		harness.Must(s.T, l.Close())
		time.Sleep(2 * time.Minute)
		want("after the expiry", "2s1 2c1", "NOERROR stale 10.0.0.4", 4)

		lab.Insist(s, "2c1", rpc.ZoneDetach, &rpc.ZoneSourceRequest{Zone: apex, Force: true})
		want("when it is writable", "2s1 2c1", "NOERROR 10.0.0.4", 4)
	})
}
