package dnsserver

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
)

// member returns an instance of pg with the default port "sql" and further named ports from 1001 on.
func member(id, addr string, ports ...string) *catalog.Instance {
	i := instanceAt("pg", addr, catalog.Passing)
	i.Service.ID, i.Checks = id, nil
	i.Service.Ports = catalog.ServicePorts{{Name: "sql", Port: 80, Default: true}}
	for n, name := range ports {
		i.Service.Ports = append(i.Service.Ports, catalog.ServicePort{Name: name, Port: 1001 + n})
	}
	return i
}

// wantNarrowed checks the slow path, the fast path, and that answers with records from one datacenter are packed.
// A name has no domain.
func (f *federation) wantNarrowed(cases map[string]string) {
	f.t.Helper()
	for _, text := range slices.Sorted(maps.Keys(cases)) {
		want := cases[text]
		name, typ, _ := strings.Cut(text, " ")
		name, qtype := name+".consul.", dns.StringToType[typ]
		for range 2 {
			r, _ := askAs(f.t, f.s, question(name, qtype), "127.0.0.1", false)
			var words []string
			for _, rr := range r.Answer {
				if srv, ok := rr.(*dns.SRV); ok {
					words = append(words, fmt.Sprint(srv.Port))
				} else {
					words = append(words, rr.(*dns.A).A.String())
				}
			}
			if slices.Sort(words); words == nil {
				words = []string{dns.RcodeToString[r.Rcode]}
			}
			if got := strings.Join(words, " "); got != want {
				f.t.Errorf("%s: %s, want %s", text, got, want)
			}
			synctest.Wait()
		}
		req := pack(f.t, name, qtype)
		sameNow(f.t, f.s, req, client{addr: local})
		if want[0] != 'N' && !strings.HasSuffix(name, ".any.consul.") && !isPacked(f.s, req) {
			f.t.Errorf("%s is not packed", text)
		}
	}
}

func TestNamedPorts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t, nil)
		defer f.s.Close()
		tagged := member("b", "10.1.0.2", "query", "Admin")
		tagged.Service.Tags = []string{"v1"}
		f.set("dc1", member("a", "10.1.0.1", "admin"), tagged, member("c", "10.1.0.3"))
		f.set("dc2", member("a", "10.2.0.1", "far", "port", "admin"))
		f.apply("dc1", zones.Feed(zones.New(t, "consul", dnszone.Settings{}, "set adm.consul ALIAS a.id.pg.service.admin.port.consul"))...)
		f.wantNarrowed(map[string]string{"pg.service.dc2 SRV": "80"})
		f.wantNarrowed(map[string]string{
			"pg.service SRV":                       "80 80 80",
			"pg.service.sql.port SRV":              "80 80 80",
			"pg.service.ADMIN.port SRV":            "1001 1002",
			"pg.service.admin.port A":              "10.1.0.1 10.1.0.2",
			"v1.pg.service.admin.port SRV":         "1002",
			"_pg._v1.service.admin.port SRV":       "1002",
			"pg.service.query.port SRV":            "1001",
			"pg.service.admin.port.dc2.dc SRV":     "1003",
			"pg.service.port.port.dc2 SRV":         "1002",
			"pg.service.far.port.any A":            "10.2.0.1",
			"adm SRV":                              "1001",
			"pg.service.far.port A":                "NXDOMAIN",
			"pg.service.admin.port.nowhere.dc A":   "NXDOMAIN",
			"pg.service.admin.port.dc2.dc.extra A": "NXDOMAIN",
			"n-10-1-0-1.node.admin.port A":         "NXDOMAIN",

			"service.admin.port A": "NOERROR", "admin.port A": "NOERROR", "port A": "NOERROR",
			"service.admin.port.dc2.dc A": "NOERROR", "admin.port.dc2.dc A": "NOERROR", "port.dc2.dc A": "NOERROR", "port.dc2 A": "NOERROR",
		})
		if isPacked(f.s, pack(t, "admin.port.consul.", dns.TypeA)) {
			t.Error("made-up names of ports can fill the table")
		}
		e, err := Direct{s: f.s}.Explain(t.Context(), "pg.service.admin.port.consul", "SRV", local)
		if err != nil || e.PortName != "admin" || e.Instances[1].Port != 1002 || !e.Instances[1].Given ||
			e.Instances[2].Reason != `it has no port named "admin"` {
			t.Errorf("Explain = %+v, %v; want the second instance with admin port 1002, and the third left out for lack of it", e, err)
		}

		f.rules("dc1", &catalog.Resolver{Service: "pg", Failover: map[string][]catalog.Target{"*": {{Datacenter: "dc2"}}}})
		f.wantNarrowed(map[string]string{"pg.service.far.port A": "10.2.0.1"})
		f.set("dc1", member("c", "10.1.0.3", "far"))
		f.wantNarrowed(map[string]string{"pg.service.far.port A": "10.1.0.3"})
	})
}

func TestNamesOfInstances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFederation(t, nil)
		defer f.s.Close()
		tagged, down := member("c", "10.1.0.3"), member("down", "10.1.0.4")
		tagged.Service.Tags = []string{"b.id"}
		down.Checks = []*catalog.Check{{Node: down.Node.Name, CheckID: "c", ServiceID: "down", Status: catalog.Critical}}
		f.set("dc1", member("A", "10.1.0.1"), member("b", "10.1.0.2"), tagged, down, member("x.y", "10.1.0.5"))
		far := member("far", "10.2.0.2")
		far.Service.Tags = []string{"tag.id"}
		f.set("dc2", member("down", "10.2.0.1"), far)
		f.wantNarrowed(map[string]string{
			"a.id.pg.service A":        "10.1.0.1",
			"a.id.pg.service SRV":      "80",
			"b.id.pg.service A":        "10.1.0.3",
			"x.y.id.pg.service A":      "10.1.0.5",
			"down.id.pg.service.dc2 A": "10.2.0.1",
			"far.id.pg.service.any A":  "10.2.0.2",
			"down.id.pg.service A":     "NXDOMAIN",
			"none.id.pg.service A":     "NXDOMAIN",
			"y.id.pg.service A":        "NOERROR",
			"id.pg.service A":          "NOERROR",
			"id.none.service A":        "NXDOMAIN",
		})
		e, err := Direct{s: f.s}.Explain(t.Context(), "a.id.pg.service.consul", "A", local)
		if err != nil || e.ID != "a" || e.Tag != "" || !e.Instances[0].Given || e.Instances[1].Reason != `it does not have the ID "a"` {
			t.Errorf("Explain = %+v, %v; want the instance with ID a in the answer, and the other left out", e, err)
		}

		f.rules("dc1", &catalog.Resolver{Service: "pg", Failover: map[string][]catalog.Target{"*": {{Datacenter: "dc2"}}}})
		f.wantNarrowed(map[string]string{
			"down.id.pg.service A": "NXDOMAIN", "far.id.pg.service A": "NXDOMAIN", "tag.id.pg.service A": "10.2.0.2",
		})
		f.rules("dc1", &catalog.Resolver{Service: "pg", Redirect: &catalog.Target{Datacenter: "dc2"}})
		f.wantNarrowed(map[string]string{"a.id.pg.service A": "10.1.0.1"})
		f.apply("dc1", changefeed.Change{Op: changefeed.InstanceSet, Instance: member("A", "10.1.0.1", "admin")})
		f.wantNarrowed(map[string]string{"a.id.pg.service.admin.port SRV": "1001"})
	})
}
