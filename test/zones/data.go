package zones

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
)

// Samples returns valid records of all types that BIND parses and a zone may have, as sets with one record and no name.
func Samples(t testing.TB) (all []dnszone.Set) {
	t.Helper()
	const h = "00112233445566778899aabbccddeeff"
	for line := range strings.Lines(`A 10.0.0.1
		NS ns.example.
		CNAME a.example.
		DNAME a.example.
		MB a.example.
		MG a.example.
		MR a.example.
		NULL \# 2 0102
		TYPE11 \# 7 0a000001060040
		PTR a.example.
		HINFO "a" "b"
		MINFO a.example. b.example.
		MX 10 a.example.
		TXT "a" "b"
		RP a.example. b.example.
		AFSDB 1 a.example.
		X25 311061700956
		ISDN "150862028003217" "004"
		RT 1 a.example.
		TYPE22 \# 3 470005
		NSAP-PTR a.example.
		SIG A 13 2 60 20300101000000 20200101000000 1 example. AQID
		KEY 256 3 13 AQID
		KEY \# 4 c000030d
		PX 1 a.example. b.example.
		GPOS -32.6 116.8 10.0
		AAAA fd00::1
		LOC 52 22 23.000 N 4 53 32.000 E -2.00m 1m 10000m 10m
		NXT \# 3 016100
		EID 0102
		NIMLOC 0102
		SRV 1 2 80 a.example.
		TYPE34 \# 4 01313233
		NAPTR 100 10 "u" "E2U+sip" "!^\\+([0-9]{2,5})(.*)$!sip:\\2@corp.example!i" .
		NAPTR 100 10 "s" "SIP+D2U" "" _sip._udp.example.
		KX 1 a.example.
		CERT 1 2 13 AQID
		TYPE38 \# 12 400001020304050607016100
		TYPE40 \# 4 01020304
		APL 1:10.0.0.0/8 !2:fd00::/16
		DS 1 13 2 ` + h + h + `
		DS 1 13 1 ` + h + `00112233
		DS 1 13 4 ` + h + h + h + `
		SSHFP 4 2 ` + h + h + `
		SSHFP 4 1 ` + h + `00112233
		IPSECKEY 10 1 2 10.0.0.1 AQID
		IPSECKEY 10 3 2 a.example. AQID
		IPSECKEY 10 0 2 . AQID
		DNSKEY 257 3 13 AQID
		DNSKEY \# 8 010103fd01610001
		DHCID AQIDBA==
		TLSA 3 1 1 ` + h + h + `
		SMIMEA 3 1 1 ` + h + h + `
		HIP 2 ` + h + ` AQID a.example.
		NINFO "a"
		RKEY 0 3 13 AQID
		TALINK a.example. b.example.
		CDS 0 0 0 00
		CDNSKEY 0 3 0 AA==
		OPENPGPKEY AQID
		CSYNC 1 3 A NS AAAA
		ZONEMD 1 1 1 ` + h + h + h + `
		ZONEMD 1 1 9 ` + h + `
		SVCB 0 a.example.
		SVCB 1 . alpn=h2 dohpath=/q{?dns}
		HTTPS 1 . mandatory=alpn,port alpn=h2,h3 no-default-alpn port=443 ipv4hint=10.0.0.1 ech=AQID ipv6hint=fd00::1
		TYPE66 \# 8 003b010035016100
		TYPE67 \# 2 0102
		TYPE68 \# 2 0102
		SPF "v=spf1 -all"
		UINFO "a"
		UID 1
		GID 1
		NID 1 0014:4fff:ff20:ee64
		L32 1 10.0.0.1
		L64 1 2001:0db8:1140:1000
		LP 1 a.example.
		EUI48 00-00-5e-00-53-2a
		EUI64 00-00-5e-ef-10-00-00-2a
		URI 1 2 "https://a.example/"
		CAA 0 issue "ca.example"
		AVC "a"
		TYPE259 \# 12 000000010000000201016102
		AMTRELAY 10 0 1 10.0.0.1
		AMTRELAY 10 0 3 a.example.
		RESINFO "qnamemin"
		TYPE262 \# 4 01610162
		TA 1 13 2 ` + h + h + `
		DLV 1 13 2 ` + h + h) {
		s := Change(t, "set example "+strings.TrimSpace(line)).Set
		all = append(all, dnszone.Set{Type: s.Type, Data: s.Data})
	}
	return all
}

// damage returns a copy of data with a few bytes changed, added or cut off.
func damage(r *rand.Rand, d dnszone.Data) dnszone.Data {
	d = slices.Clone(d)
	for range 1 + r.IntN(2) {
		b, at := []byte{0, 1, 2, 3, 4, 7, 0xfd, 0xfe, byte(r.Uint32()), byte(r.Uint32())}[r.IntN(10)], r.IntN(len(d)+1)
		switch n := r.IntN(5); {
		case n == 0:
			d = d[:at]
		case n == 1 || at == len(d):
			d = slices.Insert(d, at, b)
		case n == 2:
			d = slices.Delete(d, at, at+1)
		default:
			d[at] = b
		}
	}
	return d
}

// randomText joins some of the pieces.
func randomText(r *rand.Rand, pieces string) string {
	list, text := strings.Fields(pieces), ""
	for range r.IntN(7) {
		text += list[r.IntN(len(list))]
	}
	return text
}

// Doubtful returns damaged samples, short data of all types, and random expressions and templates.
func Doubtful(t testing.TB) []dnszone.Set {
	r, samples := rand.New(rand.NewPCG(1, 2)), Samples(t)
	all := slices.Clone(samples)
	add := func(of uint16, parts ...[]byte) {
		if of := dnszone.Type(of); !of.IsMeta() && !of.IsSignature() && of != dnszone.SOA && of != dnszone.ALIAS {
			all = append(all, dnszone.Set{Type: of, Data: []dnszone.Data{slices.Concat(parts...)}})
		}
	}
	for _, s := range samples {
		for n := range len(s.Data[0]) {
			add(uint16(s.Type), s.Data[0][:n])
		}
		for range 500 {
			add(uint16(s.Type), damage(r, s.Data[0]))
		}
	}
	for of := range 1 << 16 {
		add(uint16(of))
		for n := 0; n < 24 && (of < 300 || of > 65530); n++ {
			add(uint16(of), make([]byte, n))
			add(uint16(of), slices.Repeat([]byte{1}, n))
		}
	}
	for range 30_000 {
		pattern := randomText(r, `a z 1 . ( ) ( ) | ^ $ * + ? { } {2} {1,} {3,2} {256} , [ ] [ ] [^ - - [:digit:] [:x:] [.a.] [=a=] : \ \1 \d`)
		text := "!" + pattern + "!" + randomText(r, `a a a a a a a a a a a a a a a \1 \0 \\ \! !`) + "!" + []string{"", "", "", "i"}[r.IntN(4)]
		add(dns.TypeNAPTR, []byte{0, 1, 0, 1, 0, 0, byte(len(text))}, []byte(text), []byte{0})
		path := "/" + randomText(r, `{?dns} {?dns} {dns} {? { } } dns , a * :1 :0 % %41 . é " + /`)
		add(dns.TypeSVCB, []byte{0, 1, 0, 0, 7, 0, byte(len(path))}, []byte(path))
	}
	return all
}
