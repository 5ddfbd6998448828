package zonefile

import (
	"strings"
	"testing"

	"consul.internal/test/zones"
)

func TestSpellingsOfBIND(t *testing.T) {
	for _, c := range zones.Spellings() {
		typ, data, _ := strings.Cut(c.Usual, " ")
		if got, want := imported(corp, "a "+c.Written, nil, false), "a "+typ+" 60 "+data; got != want {
			t.Errorf("%s\n got %s\nwant %s", c.Written, got, want)
		}
	}
}

func TestBadEscapes(t *testing.T) {
	for _, line := range zones.BadEscapes() {
		if got := imported(corp, line, nil, false); !strings.HasPrefix(got, "dir/z, line 1: ") || !strings.Contains(got, "three decimal digits") {
			t.Errorf("importing %s gave %s, want an error in line 1 that asks for three decimal digits", line, got)
		}
	}
}

func TestOnlyWellKnownHostsAreSkipped(t *testing.T) {
	const hosts = "::1 localhost6.localdomain6 ip6-loopback\nfe00::0 ip6-localnet ipv6-localnet\n255.255.255.255 broadcasthost\n" +
		"10.0.0.1 ip6-gw.corp.example localhost-backup Localhost\n10.0.0.2 ip6-allnodes.corp.example"
	const want = "ip6-gw A 60 10.0.0.1|localhost-backup A 60 10.0.0.1|ip6-allnodes A 60 10.0.0.2"
	if got := imported(corp, hosts, nil, false); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestFilesOfOtherPrograms(t *testing.T) {
	for _, c := range [][2]string{
		{"@ 9 TXT a\n@ 0 WINS L2 C900 (\n10.0.0.1 )\n TXT b", `corp.example TXT 9 "a","b"|dir/z, line 2: the WINS record is skipped`},
		{"a TXT a\n@ IN WINSR LOCAL L2 C900 (corp.example. )", `a TXT 60 "a"|dir/z, line 2: the WINSR record is skipped`},
		{"a 9 TXT a\nkey.\t0\tANY\tTSIG\thmac-sha256. 1 300 4 AQIDBA== 7 NOERROR 0\nb TXT b",
			`a TXT 9 "a"|b TXT 9 "b"|dir/z, line 2: the TSIG record is skipped`},
		{"\x00\x00\x00\x02\x00\x00\x00\x01", "named-compilezone -f raw -F text -o FILE corp.example dir/z"},
		{"Corp.example 60 IN SOA a. b. 1 2 3 4 5", `line 1: the name of the SOA record lacks its final dot: write "corp.example." or @`},
		{"www.corp.example A 10.0.0.1", "line 1: the name ends in the zone's name twice"},
		{"@ SOA a. b. 1 2 3 4 5\n@ NS a.\n@ CNAME b.", "line 3: corp.example CNAME: the apex of a zone cannot have a CNAME record: use ALIAS"},
		{"@ CNAME b.\n@ MX 1 a.", "line 1: corp.example CNAME: the apex of a zone cannot have a CNAME record: use ALIAS"},
	} {
		if got := imported(corp, c[0], nil, false); !strings.Contains(got, c[1]) {
			t.Errorf("%q\n got %s\nwant %s", c[0], got, c[1])
		}
	}
}

func TestBytesAreCountedWhileReading(t *testing.T) {
	large := strings.Repeat(";"+strings.Repeat("x", 1<<20)+"\n", 8)
	for text, want := range map[string]string{
		"$GENERATE 1-6000 a$ TXT " + strings.Repeat("${0,125} ", 80):   "limit on bytes in all DNS zones",
		"$GENERATE 1-1 a TXT " + strings.Repeat("${0,127}", 10_000):    "too long",
		strings.Repeat("$INCLUDE large\n", 33) + "a TXT a":             "256 MiB",
		strings.Repeat("$INCLUDE large\n", 31) + "a TXT a\n" + skipped: "256 MiB",
	} {
		_, err := Read(corp, Source{Name: "z", Text: text, Include: func(string) (string, error) { return large, nil }})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %.200v, want %q", text, err, want)
		}
	}
}

// skipped makes many records that a zone does not store.
const skipped = "$GENERATE 1-100000 a NSEC b A"

func TestSlips(t *testing.T) {
	const dot, curly = "lacks the final dot", "curly quotes"
	for text, want := range map[string]string{
		"@ MX 10 mail.Corp.example": dot, "www CNAME ghs.hosting.example": dot, "* A 10.0.0.1\n_a._tcp SRV 1 1 1 b.corp.example": dot,
		"db ALIAS db.service.consul": dot, "$GENERATE 1-2 h$ CNAME h$.other.example": dot,
		"@ TXT “v=spf1 mx -all”": curly, "@ TXT ‘a’": curly,
		"@ MX 10 mail.corp.example.": "", "@ MX 10 mail": "", "www CNAME web.fra\nweb.fra A 10.0.0.1": "", "@ MX 0 .": "",
		"www CNAME a.sub\nsub NS ns.example.": "", "www CNAME a.apps\n*.apps A 10.0.0.1": "", `@ TXT "say “hi”"`: "",
	} {
		f, err := read(corp, text)
		if got := strings.Join(f.Warnings(), "|"); err != nil || !strings.Contains(got, want) || (want == "") != (got == "") {
			t.Errorf("reading %q gave the warnings %q and %v, want %q", text, got, err, want)
		}
	}
}
