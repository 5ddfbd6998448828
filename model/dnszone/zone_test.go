package dnszone_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/test/harness"
	"consul.internal/test/zones"
)

func corp(t testing.TB, lines ...string) *dnszone.Zone {
	return zones.New(t, "corp.example", dnszone.Settings{}, lines...)
}

func describe(m dnszone.Match) string {
	text := []string{"missing", "exact", "wildcard", "delegated", "renamed"}[m.Outcome] + " " + strings.TrimSuffix(m.Name, ".corp.example.")
	for _, s := range m.Sets {
		text += fmt.Sprintf(" %s%v", s.Type, s.Texts())
	}
	return text
}

// TestFind begins with the example of RFC 4592, section 2.2.1.
func TestFind(t *testing.T) {
	z := corp(t, `set *.corp.example TXT "wild"`, `set sub.*.corp.example TXT "tame"`, "set host1.corp.example A 192.0.2.1",
		"set _ssh._tcp.host1.corp.example SRV 0 0 22 host1.corp.example", "set subdel.corp.example NS ns.example.com",
		"set hidden.subdel.corp.example A 192.0.2.2", "set old.corp.example DNAME new.example",
		"set@dc2 host1.corp.example CNAME other.example", "set@dc2 only.deep.corp.example A 192.0.2.3",
		"set both.corp.example A 192.0.2.4", `set both.corp.example TXT "t"`, "set@dc2 both.corp.example ALIAS web.service.consul")
	for question, want := range map[string]string{
		"host3 dc1":              `wildcard * TXT["wild"]`,
		"foo.bar dc1":            `wildcard * TXT["wild"]`,
		"host1 dc1":              "exact host1 A[192.0.2.1]",
		"sub.* dc1":              `exact sub.* TXT["tame"]`,
		"_tcp.host1 dc1":         "exact _tcp.host1",
		"_telnet._tcp.host1 dc1": "missing _tcp.host1",
		"ghost.* dc1":            "missing *",
		"hidden.subdel dc1":      "delegated subdel NS[ns.example.com.]",
		"old dc1":                "exact old DNAME[new.example.]",
		"x.y.old dc1":            "renamed old DNAME[new.example.]",
		"host1 dc2":              "exact host1 CNAME[other.example.]",
		"deep dc1":               `wildcard * TXT["wild"]`,
		"deep dc2":               "exact deep",
		"both dc1":               `exact both A[192.0.2.4] TXT["t"]`,
		"both dc2":               `exact both TXT["t"] ALIAS[web.service.consul.]`,
	} {
		name, dc, _ := strings.Cut(question, " ")
		if got := describe(z.Find(name+".corp.example.", dc)); got != want {
			t.Errorf("%s: got %s, want %s", question, got, want)
		}
	}
}

func TestRefusals(t *testing.T) {
	z := corp(t, "set a.corp.example A 10.0.0.1", "set c.corp.example CNAME d.corp.example", "set l.corp.example ALIAS web.service.consul")
	for line, want := range map[string]string{
		"set a.corp.example CNAME b.example":          "a.corp.example CNAME: the name has a record of type A",
		`set c.corp.example TXT "x"`:                  "a CNAME cannot stand beside other data",
		"set l.corp.example AAAA ::1":                 "an ALIAS gives it",
		"set corp.example CNAME b.example":            "use ALIAS",
		"set@dc2 corp.example CNAME b.example":        "for one datacenter",
		"add c.corp.example CNAME e.example":          "only one record",
		"set d.corp.example CNAME C.corp.example":     "closes a loop",
		"set@dc2 d.corp.example CNAME c.corp.example": "closes a loop",
		"set xcorp.example A 10.0.0.1":                "outside the DNS zone corp.example",
		`set x\.corp.example A 10.0.0.1`:              "outside the DNS zone corp.example",
		"set a.corp.example SOA a. b. 1 2 3 4 5":      "only the apex",
		"set *.corp.example NS ns.example":            "a wildcard cannot",
		"set a.corp.example NSEC b.corp.example A":    "let a secondary sign",
		"set@DC.2 a.corp.example A 10.0.0.1":          "not the name of a datacenter",
		"set a.corp.example A":                        "the data is missing",
		"put a.corp.example A 10.0.0.1":               "not one of the verbs",
	} {
		if _, err := zones.Try(t, z, z.Edit(), line); !errors.Is(err, fault.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
	zones.Edit(t, z, "set a.corp.example CNAME b.example", "delete a.corp.example A") // only the result counts
	for _, name := range []string{".", "", "*.example", "a..b", "bücher.example", "a\nb"} {
		if _, err := dnszone.Create(name); !errors.Is(err, fault.Invalid) {
			t.Errorf("zone %q: %v", name, err)
		}
	}
}

func TestMalformedData(t *testing.T) {
	for typ, data := range map[string]string{"A": "\x01\x02", "MX": "\x00\x01", "CNAME": "\xc0\x00", "AAAA": "", "SOA": "\x00", "ANY": "x"} {
		e := corp(t).Edit()
		c := zones.Change(t, "set corp.example "+typ)
		c.Set.Data = []dnszone.Data{dnszone.Data(data)}
		if typ == "CNAME" {
			c.Set.Name = "c." + c.Set.Name
		}
		err := e.Do(&c)
		if err == nil {
			_, _, err = e.Finish(dnszone.Stamp{Domain: "consul."})
		}
		if _, ok := errors.AsType[*dnszone.SetError](err); !ok {
			t.Errorf("%s record %q gave %v, want a SetError", typ, data, err)
		}
	}
}

func TestTextRoundTrip(t *testing.T) {
	for _, record := range []string{
		"A 10.0.0.1", "AAAA fd00::1", `TXT "a \"b\"" "\200;"`, `TXT ""`, "MX 10 Mail.example.", "SRV 1 2 80 .", `CAA 0 issue "ca.example"`,
		`HTTPS 1 . alpn="h2"`, `PTR My\ Printer._ipp._tcp.example.`, `TYPE65280 \# 2 0a0b`, "ALIAS web.service.consul.", "DHCID AAIBYw==",
	} {
		s := corp(t, "set x.corp.example "+record).At("x.corp.example.")[0]
		if got := fmt.Sprint(s.Type, " ", s.Texts()[0]); got != record {
			t.Errorf("got %s, want %s", got, record)
		}
	}
	for _, text := range []string{"", "10.0.0", "10.0.0.1 10.0.0.2", "10.0.0.1 ; x", "10.0.0.1\n$INCLUDE /etc/hosts"} {
		if _, err := dnszone.Type(1).ParseData(text); !errors.Is(err, fault.Invalid) {
			t.Errorf("ParseData(%q) = %v, want an Invalid error", text, err)
		}
	}
}

func TestApexAndSerial(t *testing.T) {
	z := corp(t)
	want := func(soa, ns string) {
		t.Helper()
		get := func(typ dnszone.Type) string { return fmt.Sprint(z.Texts(z.Get(dnszone.Key{Name: z.Name, Type: typ}))) }
		if get(dnszone.SOA) != soa || get(dnszone.NS) != ns || z.Records() != 0 {
			t.Errorf("got %s %s and %d records, want %s %s", get(dnszone.SOA), get(dnszone.NS), z.Records(), soa, ns)
		}
	}
	want("[ns.consul. hostmaster.consul. 1000 3600 600 1209600 10]", "[ns.consul.]")
	z = zones.Edit(t, z, "add corp.example NS a.example", "add corp.example NS A.example", "set corp.example SOA a. b. 7 1 2 3 4")
	want("[a. b. 1001 1 2 3 4]", "[a.example.]")
	z = zones.Edit(t, z, "set corp.example SOA a. b. 8 1 2 3 4", "delete corp.example")
	want("[a. b. 1001 1 2 3 4]", "[a.example.]")
	z = zones.Edit(t, z, "set corp.example SOA a. b. 2026010100 1 2 3 4")
	z = zones.Edit(t, z, "delete corp.example NS")
	want("[a. b. 2026010101 1 2 3 4]", "[ns.consul.]")
}

func TestCheckAndSet(t *testing.T) {
	z := corp(t, "set a.corp.example A 10.0.0.1")
	z = zones.Edit(t, z, "set b.corp.example A 10.0.0.1")
	for _, c := range []struct {
		name  string
		index uint64
		ok    bool
	}{{"a", 1, true}, {"a", 2, false}, {"a", 0, false}, {"b", 2, true}, {"c", 0, true}, {"c", 2, false}} {
		change := zones.Change(t, "set "+c.name+".corp.example A 10.0.0.2")
		change.CAS = &c.index
		if err := z.Edit().Do(&change); errors.Is(err, fault.Conflict) == c.ok {
			t.Errorf("%+v: Do = %v, want a conflict: %t", c, err, !c.ok)
		}
	}
}

// TestPatches compares zones that have got to the same records in different ways.
func TestPatches(t *testing.T) {
	for seed := range uint64(harness.Size(10, 300)) {
		r := rand.New(rand.NewPCG(seed, 1))
		z := corp(t, zones.Hosts("corp.example", r.IntN(400))...)
		var copied *dnszone.Zone
		for range 30 {
			z = zones.RandomEdit(t, r, z, r.IntN(30))
			var err error
			if copied, err = copied.Apply(dnszone.Join(z.PatchFrom(copied).Parts())); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			fresh, err := copied.Apply(z.PatchFrom(nil))
			if err != nil || fresh.Info().Records != copied.Records() || len(fresh.PatchFrom(copied).Sets) > 0 ||
				!slices.Equal(slices.Collect(fresh.All()), slices.Collect(z.All())) {
				t.Fatalf("seed %d: the copies differ: %v", seed, err)
			}
			for range 20 {
				name := zones.RandomName(r, z.Name)
				if a, b := describe(fresh.Find(name, "dc1")), describe(z.Find(name, "dc1")); a != b {
					t.Fatalf("seed %d: %s is %s after one patch, and %s after many", seed, name, a, b)
				}
			}
		}
	}
}

func TestUnfittingPatches(t *testing.T) {
	first := corp(t, zones.Hosts("corp.example", 10000)...)
	second := zones.Edit(t, first, "delete h1.corp.example")
	if _, err := second.Apply(second.PatchFrom(first)); !errors.Is(err, dnszone.ErrOtherBase) {
		t.Errorf("applied twice: %v", err)
	}
	parts := first.PatchFrom(nil).Parts()
	if _, err := first.Apply(dnszone.Join(parts[1:])); len(parts) < 2 || !errors.Is(err, fault.Invalid) {
		t.Errorf("without the first of %d parts: %v", len(parts), err)
	}
}

func TestVersionsAreBounded(t *testing.T) {
	z := corp(t)
	for i := range 500 {
		former := z
		z = zones.Edit(t, z, fmt.Sprintf(`set a.corp.example TXT "%d"`, i))
		n := len(slices.Collect(z.Versions()))
		if n > 33 || n < min(i, 16) || z.Version(former.Sum()) == nil {
			t.Fatalf("after %d changes the zone has %d versions", i, n)
		}
	}
}

func TestLimits(t *testing.T) {
	harness.Heavy(t)
	full := corp(t, zones.Hosts("corp.example", dnszone.MaxZoneRecords)...)
	other := zones.New(t, "other.example", dnszone.Settings{}, zones.Hosts("other.example", dnszone.MaxZoneRecords)...)
	all := []*dnszone.Zone{full, other}
	for len(all) < dnszone.MaxZones {
		all = append(all, zones.New(t, fmt.Sprint("z", len(all)), dnszone.Settings{}))
	}
	for want, next := range map[string]*dnszone.Zone{
		"":                         zones.Edit(t, full, "set h1.corp.example A 10.9.9.9"),
		"records in one DNS zone":  zones.Edit(t, full, "add h1.corp.example A 10.9.9.9"),
		"records in all DNS zones": zones.Edit(t, all[2], "set z2 A 10.9.9.9"),
		"limit on DNS zones":       zones.New(t, "more", dnszone.Settings{}),
	} {
		if err := dnszone.CheckLimits(all, next); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// FuzzRecord checks that whatever is accepted reads the same after it is printed.
func FuzzRecord(f *testing.F) {
	f.Add("a", uint16(16), `"a b" c`)
	f.Add(`*.\046`, uint16(64), `1 . port=80`)
	f.Add("B", uint16(dnszone.ALIAS), "web.service.consul")
	f.Fuzz(func(t *testing.T, label string, typ uint16, text string) {
		name, err := dnszone.ParseName(label + ".corp.example")
		data, dataErr := dnszone.Type(typ).ParseData(text)
		if err != nil || dataErr != nil {
			return
		}
		e := corp(t).Edit()
		e.Put(&dnszone.Set{Name: name, Type: dnszone.Type(typ), Data: []dnszone.Data{data}})
		_, z, err := e.Finish(dnszone.Stamp{Now: time.Unix(1, 0), Domain: "consul."})
		if err != nil {
			return
		}
		s := z.At(name)[0]
		if again, err := s.Type.ParseData(s.Texts()[0]); err != nil || !s.Has(again) {
			t.Errorf("%s %q is printed as %q, which reads as %x: %v", s.Type, text, s.Texts()[0], again, err)
		}
	})
}

// BenchmarkChange measures one changed record, from the editor to a subscriber's copy.
func BenchmarkChange(b *testing.B) {
	for _, n := range []int{10, dnszone.MaxZoneRecords} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			z := corp(b, zones.Hosts("corp.example", n)...)
			copied, i := z, 0
			for b.Loop() {
				old := z
				i++
				z = zones.Edit(b, z, fmt.Sprintf(`set h%d.corp.example TXT "%d"`, i%10, i))
				copied, _ = copied.Apply(z.PatchFrom(old))
			}
		})
	}
}
