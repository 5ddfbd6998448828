package dnszone_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
)

func TestValidDataIsAccepted(t *testing.T) {
	for _, s := range zones.Samples(t) {
		if err := s.Type.CheckData(s.Data[0]); err != nil {
			t.Errorf("CheckData of %s %s failed: %v", s.Type, s.Type.Text(s.Data[0]), err)
		}
	}
}

// TestDataThatStopsASecondary writes each record as a command does, and as a DNS update.
func TestDataThatStopsASecondary(t *testing.T) {
	const h, naptr = "00112233445566778899aabbccddeeff", `NAPTR 1 1 "u" "E2U+sip" `
	key := keyOf(t, dnszone.TSIGKey{Types: []dnszone.Type{dnszone.AnyType}})
	for record, want := range map[string]string{
		"DS 1 13 2 " + h:       "needs 64 hexadecimal digits, and this one has 32",
		`DS \# 5 00010d0200`:   "needs 64 hexadecimal digits",
		"CDS 1 13 4 " + h:      "needs 96",
		"SSHFP 4 1 " + h:       "needs 40",
		"ZONEMD 1 1 1 " + h:    "needs 96",
		`TLSA \# 3 030101`:     "is missing",
		`DNSKEY \# 4 0101030d`: "key is missing",
		`CAA 0 issue-wild "a"`: "only letters and digits",
		`SIG \# 20 0000000000000000000000000000000000000001`: "belongs into a message",
		"X25 12a4": "4 digits",
		`LOC \# 16 00121613ffffffff8000000000000000`: "latitude",
		`L32 \# 2 0001`:                        "incomplete",
		`AMTRELAY \# 2 0a01`:                   "incomplete",
		`RP \# 1 00`:                           "incomplete",
		`TYPE11 \# 2 0a00`:                     "incomplete",
		`TYPE66 \# 7 003b010035c000`:           "name in the data",
		naptr + `"!^.*$!sip:a" .`:              "three delimiters",
		naptr + `"!^+1(.*)$!sip:a!" .`:         "+ follows nothing",
		naptr + `"!^(.*$!sip:a!" .`:            "not closed",
		naptr + `"!^[9-0]$!sip:a!" .`:          "range",
		naptr + `"!^.*$!sip:\\1!" .`:           "group 1",
		"HTTPS 1 . mandatory=port alpn=h2":     "mandatory lists port",
		"HTTPS 1 . mandatory=port,port port=1": "twice",
		"HTTPS 1 . no-default-alpn":            "needs alpn",
		"SVCB 1 . alpn=h2 dohpath=/dns-query":  "variable dns",
	} {
		z := updatable(t)
		if _, err := zones.Try(t, z, z.Edit(), "add sub.z "+record); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", record, err, want)
		}
		if rcode, _ := update(z, key, packed(t, "add sub.z. 5 "+record)); rcode != dns.RcodeFormatError {
			t.Errorf("%s: an update gets %s", record, dns.RcodeToString[rcode])
		}
	}
}

// TestRelayWithDiscoveryIsRefused covers valid records whose relay the DNS library drops.
func TestRelayWithDiscoveryIsRefused(t *testing.T) {
	const want = "cannot store a relay together with the D bit"
	z := updatable(t)
	for _, data := range []string{"10 1 1 203.0.113.15", "10 1 2 2001:db8::15", "128 1 3 relay.example.", `\# 6 0a81cb00710f`} {
		if _, err := zones.Try(t, z, z.Edit(), "add sub.z AMTRELAY "+data); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("adding AMTRELAY %s = %v, want an error with %q", data, err, want)
		}
	}
	zones.Edit(t, z, "add sub.z AMTRELAY 10 1 0 .", "add sub.z AMTRELAY 10 0 1 203.0.113.15")

	m := zones.Update(t, "z.", "absent sub.z. A", "add sub.z. 5 A 10.0.0.1")
	m.Insert([]dns.RR{&dns.RFC3597{Hdr: dns.RR_Header{Name: "sub.z.", Rrtype: dns.TypeAMTRELAY}, Rdata: "0a81cb00710f"}})
	wire, err := m.Pack()
	if err != nil {
		t.Fatal(err)
	}
	for n := range len(wire) + 1 {
		_, refusal := dnszone.UnpackUpdate(new(dns.Msg), wire[:n:n])
		if strings.Contains(refusal.Reason, want) != (n == len(wire)) {
			t.Errorf("%d of %d bytes of an update: %v", n, len(wire), refusal)
		}
	}
}

func TestBadFields(t *testing.T) {
	cases := zones.BadFields()
	// BIND accepts these two.
	cases[`HTTPS 1 . ipv6hint="::1,::ffff:1.2.3.4" port=1`] = "put it into ipv4hint"
	cases["CAA 0 issue "+strings.Repeat("a", 1026)] = "more than 1025 bytes"
	for record, want := range cases {
		name, text, _ := strings.Cut(record, " ")
		if _, err := dnszone.Type(dns.StringToType[name]).ParseData(text); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("ParseData of %.60s = %v, want an error with %q", record, err, want)
		}
	}
	zones.Edit(t, updatable(t), "add sub.z CAA 0 issue "+strings.Repeat("a", 1025), "add sub.z CERT IPIX 1 ECC-GOST AQID")
}

func TestAddressOfISDNStaysWhole(t *testing.T) {
	const isdn, want = dnszone.Type(dns.TypeISDN), `"1 2" ""`
	if d, err := isdn.ParseData(`"1 2"`); err != nil || isdn.Text(d) != want {
		t.Errorf("ParseData of ISDN = %x, %v; want the text %s", d, err, want)
	}
}

func TestTypesOfCSYNCInAnyOrder(t *testing.T) {
	const csync = dnszone.Type(dns.TypeCSYNC)
	if d, err := csync.ParseData("66 3 A AAAA NS"); err != nil || csync.Text(d) != "66 3 A NS AAAA" {
		t.Errorf("ParseData of CSYNC = %x, %v; want the text 66 3 A NS AAAA", d, err)
	}
}

func TestNothingIsBelowADNAME(t *testing.T) {
	const below, above, beside = "is below the DNAME", "names below it", "both NS and DNAME"
	for _, c := range []struct{ first, then, want string }{
		{"set d.z DNAME y", "set a.b.d.z A 10.0.0.1", below},
		{"set d.z DNAME y", "set@dc2 *.d.z TXT a", below},
		{"set a.b.d.z A 10.0.0.1", "set d.z DNAME y", above},
		{"set z DNAME y", "set a.z A 10.0.0.1", below},
		{"set a.z A 10.0.0.1", "set z DNAME y", above},
		{"set d.z DNAME y", "set d.z NS ns.y", beside},
		{"set d.z NS ns.y", "set d.z DNAME y", beside},
		{"set z NS ns.y", "set z DNAME y", ""},
		{"set d.z DNAME y", "set d.z A 10.0.0.1", ""},
		{"set a.d.z A 10.0.0.1", "set@dc2 d.z DNAME y", ""},
		{"set a.d.z A 10.0.0.1", "set d.z DNAME y; delete a.d.z", ""},
	} {
		z := zones.New(t, "z", dnszone.Settings{}, c.first)
		_, err := zones.Try(t, z, z.Edit(), strings.Split(c.then, "; ")...)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: the edit returned %v, want an error with %q (none if empty)", c, err, c.want)
		}
	}
}

func TestStoredRecordsStay(t *testing.T) {
	z := zones.New(t, "z", dnszone.Settings{})
	e := z.Edit()
	e.Restore()
	z, err := zones.Try(t, z, e, `add c.z CAA 0 a-b "x"`, `add c.z CAA 0 c-d "x"`, "set d.z DNAME y", "add a.d.z A 10.0.0.1", "add a.d.z A 10.0.0.2")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (*dnszone.Zone)(nil).Apply(z.PatchFrom(nil)); err != nil {
		t.Errorf("a copy fails: %v", err)
	}
	var named []string
	for err := range dnszone.Rejected(z.Name, z.Sorted()) {
		key, _, _ := strings.Cut(err.Error(), ":")
		named = append(named, key)
	}
	if !slices.Equal(named, []string{"c.z CAA", "d.z DNAME", "a.d.z A"}) {
		t.Errorf("the rejected sets are %q", named)
	}
	zones.Edit(t, z, `add c.z CAA 0 issue "x"`, `delete c.z CAA 0 a-b "x"`, "delete a.d.z A 10.0.0.1", "set d.z TXT a")
	key := keyOf(t, dnszone.TSIGKey{Types: []dnszone.Type{dnszone.AnyType}})
	if _, next := update(z, key, packed(t, `remove c.z. CAA 0 a-b "x"`)); next.Records() != z.Records()-1 {
		t.Error("an update cannot remove a stored record")
	}
}

func FuzzCheckData(f *testing.F) {
	for _, s := range zones.Samples(f) {
		f.Add(uint16(s.Type), []byte(s.Data[0]))
	}
	f.Fuzz(func(_ *testing.T, of uint16, d []byte) { _ = dnszone.Type(of).CheckData(d) }) // it must not panic
}
