package zoneops_test

import (
	"fmt"
	"strings"
	"testing"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/store"
	"consul.internal/test/servertest"
	"github.com/miekg/dns"
)

func TestWarningsOfTargets(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, _ *store.Store) {
		for _, zone := range []string{"lab.corp.example.", "10.in-addr.arpa.", "consul."} {
			servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: zone, Create: true})
		}
		servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: "public.example.", Create: true, Settings: &dnszone.Settings{FallThrough: true}})
		const dot, cname = "the final dot", "which is a CNAME"
		for _, c := range [][2]string{
			{"set ns.@ A 10.0.0.1|set www.@ CNAME ns.@|set db.@ ALIAS web.service.consul|set@dc1 own.@ AAAA ::1", ""},
			{"set @ NS ns.@|add @ NS ns.example.net|set @ MX 1 db.@|add @ MX 2 own.@|add @ MX 3 mail.lab.@", ""},
			{"add @ NS ns2.example.net.@", "corp.example NS: the data names ns2.example.net.corp.example, which has no address"},
			{"set a.@ NS ns.@.@", dot},
			{"set b.@ NS ns.b.@", dot},
			{"set c.@ NS ns.c.@|set ns.c.@ A 10.0.0.2|set d.@ NS ns.c.@|set e.@ MX 1 mail.c.@", ""},
			{"set f.@ MX 1 ns.@|add f.@ MX 2 WWW.@", "f.corp.example MX: the data names www.corp.example, " + cname},
			{"set g.@ NS www.@", cname},
			{"set _sip._udp.@ SRV 0 0 5060 www.@", cname},
			{"set _sip._tcp.@ SRV 0 0 5060 sip.example.net.@", dot},
			{"set h.@ MX 1 ns.@|add h.@ MX 2 mail", "the data names mail, which has no domain"},
			{"set mail.@ A 10.0.0.3|set i.@ MX 1 mail.@", ""},
			{"delete mail.@|set mail.@ CNAME ns.@", "i.corp.example MX: the data names mail.corp.example, " + cname},
			{"set j.@ CNAME later.@|set k.@ CNAME www.@", ""},
			{"set l.@ CNAME www.example.net.@", dot},
			{"set 1.0.0.10.in-addr.arpa PTR ns.@.10.in-addr.arpa", dot},
			{"set *.@ A 10.0.0.4|set m.@ MX 1 any.@|set n.@ CNAME a.b.x.@", ""},
			{"set o.@ MX 1 ns.@.@", dot},
			{"set p.@ NS ns.example.net.@", dot},
			{"set git.consul MX 1 web.service.consul", ""},
			{"set public.example MX 1 mail.public.example", ""},
			{"set public.example NS ns.public.example.public.example", dot},
		} {
			lines := strings.NewReplacer("set@", "set@", "@", "corp.example").Replace(c[0])
			got := servertest.Do(t, s, rpc.ZoneApply, servertest.ZoneWrite(t, "", strings.Split(lines, "|")...)).Warnings
			if len(got) != min(len(c[1]), 1) || !strings.Contains(fmt.Sprint(got), c[1]) {
				t.Errorf("%s: got %q, want %q", c[0], got, c[1])
			}
		}
	})
}

func TestNetworkIsNoZone(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, st *store.Store) {
		for network, reverse := range map[string]string{
			"10.0.0.0/24.":   "zone 0.0.10.in-addr.arpa",
			"10/8.":          "zone 10.in-addr.arpa",
			"192.168.1/24.":  "zone 1.168.192.in-addr.arpa",
			"192.168.1.0.":   "zone 1.168.192.in-addr.arpa",
			"10.1.2.128/25.": "zone 2.1.10.in-addr.arpa",
			"172.16.0.0/12.": "zones 16.172.in-addr.arpa to 31.172.in-addr.arpa",
			"2001:db8::/32.": "zone 8.b.d.0.1.0.0.2.ip6.arpa",
			"fc00::/7.":      "zones c.f.ip6.arpa to d.f.ip6.arpa",
		} {
			wantZoneRefusal(t, s, st, &rpc.ZoneApplyRequest{Zone: network, Create: true}, fault.Invalid, reverse)
		}
		servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: "0/26.2.0.192.in-addr.arpa.", Create: true})

		const stored = "10.0.0.0/24."
		servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: stored, Create: true, Restore: true})
		servertest.Do(t, s, rpc.ZoneApply, servertest.ZoneWrite(t, stored, "set a."+stored+" TXT a"))
		if !servertest.Do(t, s, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Zone: stored}).Changed {
			t.Error("a stored zone cannot be deleted")
		}
	})
}

func TestUpdateOfChildZone(t *testing.T) {
	withCorpZone(t, func(t *testing.T, s *server.Server, _ *store.Store) {
		servertest.Do(t, s, rpc.ZoneApply, servertest.ZoneWrite(t, servertest.CorpZone, "set old.lab.corp.example TXT hidden"))
		for _, zone := range []string{"lab.corp.example.", "deep.lab.corp.example.", "example."} {
			servertest.Do(t, s, rpc.ZoneApply, &rpc.ZoneApplyRequest{Zone: zone, Create: true})
		}
		in := &rpc.TSIGRequest{Key: dnszone.TSIGKey{Name: "key", Zone: servertest.CorpZone, Types: []dnszone.Type{dnszone.AnyType}}}
		k := servertest.Do(t, s, rpc.TSIGCreate, in).Key
		for _, c := range []struct {
			lines string
			want  int
		}{
			{"add a.@ A 10.0.0.1|add xlab.@ A 10.0.0.1", dns.RcodeSuccess},
			{"add b.@ A 10.0.0.1|add a.lab.@ A 10.0.0.1", dns.RcodeNotZone},
			{"absent b.@ ANY", dns.RcodeSuccess},
			{"add lab.@ TXT a", dns.RcodeNotZone},
			{"delete a.lab.@ A", dns.RcodeNotZone},
			{"delete a.lab.@ ANY", dns.RcodeNotZone},
			{"add sub.lab.@ NS ns.example.net.", dns.RcodeNotZone},
			{"add deep.lab.@ NS ns.example.net.", dns.RcodeNotZone},
			{"delete lab.@ NS|add ns.lab.@ A 10.0.0.2|add lab.@ NS NS.lab.@|add lab.@ DS 1 8 200 00", dns.RcodeSuccess},
			{"add ns.lab.@ AAAA ::1", dns.RcodeSuccess},
			{"add ns.lab.@ TXT a", dns.RcodeNotZone},
			{"delete lab.@ ANY", dns.RcodeSuccess},
			{"delete ns.lab.@ ANY|delete old.lab.@ TXT", dns.RcodeSuccess},
		} {
			t.Log(c.lines)
			signUpdate(t, k, 300, strings.Split(strings.ReplaceAll(c.lines, "@", servertest.CorpZone), "|")...).want(t, s, c.want)
		}
	})
}
