package zonefile

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"consul.internal/model/dnszone"
	"consul.internal/test/zones"
)

const corp = "corp.example."

func read(zone, text string) (*File, error) {
	return Read(zone, Source{Name: "dir/z", Text: text, Include: func(path string) (string, error) {
		text, ok := map[string]string{"dir/inc": "@ A 10.0.0.8\n$ORIGIN x\ny A 10.0.0.9", "dir/bad": "\nb A x", "dir/self": "$INCLUDE self"}[path]
		if !ok {
			return "", fs.ErrNotExist
		}
		return text, nil
	}})
}

// imported returns the differences that a file makes to some sets, with its warnings, or the error.
func imported(zone, text string, have []*dnszone.Set, merge bool) string {
	f, err := read(zone, text)
	var plan *Plan
	if err == nil {
		plan, err = f.Compare(have, merge)
	}
	if err != nil {
		return err.Error()
	}
	var lines []string
	for _, d := range plan.Differences {
		if d.New == nil {
			lines = append(lines, "-"+d.Old.Key().String())
		} else {
			lines = append(lines, fmt.Sprintf("%s %d %s", d.New.Key(), d.New.TTL, strings.Join(d.New.Texts(), ",")))
		}
	}
	return strings.ReplaceAll(strings.Join(append(lines, f.Warnings()...), "|"), ".corp.example", "")
}

func TestZoneFiles(t *testing.T) {
	for _, c := range [][2]string{
		{"a A 10.0.0.1", "a A 60 10.0.0.1"},
		{"$ttl 1h30m\r\nA in a 10.0.0.2\r\n\tA 10.0.0.1 ; (\r\n\r\nb IN 5 MX 1 a\r\nc TXT x\r\n\x1a",
			`a A 5400 10.0.0.1,10.0.0.2|b MX 5 1 a.|c TXT 5400 "x"`},
		{"a 7 A 10.0.0.1\nb CNAME @\nb.corp.example. CNAME @", "a A 7 10.0.0.1|b CNAME 7 corp.example."},
		{"@ SOA ns me(1 ; serial\n\n 2 3 4\n5m)\na 9 A 10.0.0.1\nb A 10.0.0.1",
			"corp.example SOA 300 ns. me. 1 2 3 4 300|a A 9 10.0.0.1|b A 300 10.0.0.1"},
		{`a TXT ( "x;(y" "\" z" )`, `a TXT 60 "x;(y" "\" z"`},
		{"$ORIGIN lab\n@ ALIAS web.service.consul.\n$ORIGIN corp.example.\n* CNAME lab", "lab ALIAS 0 web.service.consul.|* CNAME 60 lab."},
		{"a [AGE:3636] 1200 A 10.0.0.1", "a A 1200 10.0.0.1"},
		{`a TYPE999 \# 2 abcd`, `a TYPE999 60 \# 2 abcd`},
		{"a TXT a\n$INCLUDE \"inc\" lab\n TXT b\nc TXT c", `a TXT 60 "a","b"|lab A 60 10.0.0.8|y.x.lab A 60 10.0.0.9|c TXT 60 "c"`},
		{"$TTL 9\n$GENERATE 1-3/2 h${9,3} A 10.0.0.$", "h010 A 9 10.0.0.1|h012 A 9 10.0.0.3"},
		{`$GENERATE 26-26 ${0,3,n}.${0,0,X} 5 MX "$ m$"`, "a.1.1a MX 5 26 m26."},
		{`$GENERATE 1-1 t TXT "a \"\$ $\""`, `t TXT 60 "a" "$ 1"`},
		{"a\u00a0A\u00a010.0.0.1\n\u00a0TXT x", `a A 60 10.0.0.1|a TXT 60 "x"`},
		{"a 5 A 10.0.0.1\na 6 A 10.0.0.2", "a A 5 10.0.0.1,10.0.0.2|dir/z, line 2: a A keeps the TTL of its first record, 5, " +
			"because one name and type have one TTL"},
		{"a A 10.0.0.1\n NSEC b A\n RRSIG A 13 3 60 (\n1 2 3 x. AA== )", "a A 60 10.0.0.1|dir/z, line 2: the NSEC record is skipped, " +
			"because zones are not signed here; let a secondary sign the zone (and 1 more like this)"},
	} {
		if got := imported(corp, c[0], nil, false); got != c[1] {
			t.Errorf("%q\n got %s\nwant %s", c[0], got, c[1])
		}
	}
}

func TestErrorsNameTheLine(t *testing.T) {
	for _, c := range [][2]string{
		{"a A 10.0.0.1\n\nb A 10.0.0.300", `dir/z, line 3: b A: "10.0.0.300" is not the data`},
		{strings.Repeat("; comment\n", 39_999) + "b MX x", "dir/z, line 40000: b MX"},
		{"a A 10.0.0.1\nb A 10.0.0.1\na CNAME b", "dir/z, line 3: a CNAME: the name has a record of type A"},
		{"a CNAME b\na CNAME c", "dir/z, line 2: a CNAME: a name can have only one"},
		{"x A 10.0.0.1\na CNAME b\nb CNAME a", "dir/z, line 2: a CNAME: the record closes a loop"},
		{"\na.example. A 10.0.0.1", "dir/z, line 2: a.example A: the name is outside"},
		{"\na TXT ( x\nb A 10.0.0.1\n", "dir/z, line 2: a parenthesis is opened"},
		{"a TXT (\n\"x\n)", "dir/z, line 2: a quote is not closed"},
		{"a TXT x )", "dir/z, line 1: a parenthesis is closed"},
		{"a A", "dir/z, line 1: a A"},
		{"a 60 IN", "dir/z, line 1: the record of a lacks its type"},
		{"a 5x A 10.0.0.1", `dir/z, line 1: "5x" is not a TTL`},
		{"a 4000w A 10.0.0.1", `dir/z, line 1: "4000w" is not a TTL`},
		{"a CH TXT x", "dir/z, line 1: the class CH"},
		{" A 10.0.0.1", "dir/z, line 1: the first record has no name"},
		{"a TXT x\n www A 10.0.0.1", `dir/z, line 2: "www" is not a record type`},
		{"$TTL", `dir/z, line 1: "$TTL" is not one of`},
		{"$INCLUDE bad", "dir/bad, line 2: b A"},
		{"$INCLUDE none", "dir/z, line 1: $INCLUDE: file does not exist"},
		{"$INCLUDE self", "dir/self, line 1: $INCLUDE may be nested"},
		{"$GENERATE 2-1 a A 10.0.0.1", `dir/z, line 1: "2-1" is not a range`},
		{"$GENERATE 0-100000 a$ A 10.0.0.1", "dir/z, line 1: the range 0-100000 is too long"},
		{"$GENERATE 1-2 a${1 A 10.0.0.1", `dir/z, line 1: "a${1" needs the form`},
		{"\na\x00", "dir/z, line 2: the file has a NUL"},
		{"; nothing", "dir/z has no record"},
		{"10.0.0.1 a\n10.0.0 b", `dir/z, line 2: "10.0.0 b" is not a line of a hosts file`},
		{"10.0.0.1 a,b", `dir/z, line 1: "a,b" is not the name of a host`},
	} {
		if got := strings.ReplaceAll(imported(corp, c[0], nil, false), ".corp.example", ""); !strings.HasPrefix(got, c[1]) {
			t.Errorf("%.80q\n got %s\nwant %s", c[0], got, c[1])
		}
	}
}

func TestImportChecksOnlyNewRecords(t *testing.T) {
	const text = "a 60 A 10.0.0.1\nh 60 SSHFP 4 2 0011\n"
	if got := imported("corp.example.", text, nil, false); !strings.HasPrefix(got, "dir/z, line 2: h.corp.example SSHFP: a fingerprint") {
		t.Errorf("a new record: %s", got)
	}
	stored := &dnszone.Set{Name: "h.corp.example.", Type: 44, TTL: 60, Data: []dnszone.Data{{4, 2, 0, 0x11}}}
	if got := imported("corp.example.", text, []*dnszone.Set{stored}, false); got != "a A 60 10.0.0.1" {
		t.Errorf("a stored record: %s", got)
	}
}

func TestHostsFiles(t *testing.T) {
	const hosts = "# ours\r\n127.0.0.1 localhost\r\nff02::1 ip6-allnodes\r\n127.0.1.1 me\r\n10.0.0.1\tdb DB.corp.example ns # a\r\n" +
		"10.0.0.1 second\r\nfd00::1 db\r\n10.1.0.1 a.example\r\n"
	const local = "dir/z, line 4: 127.0.1.1 is skipped, because the address has a meaning on one machine only|"
	for zone, want := range map[string]string{
		corp: "db A 60 10.0.0.1|ns A 60 10.0.0.1|second A 60 10.0.0.1|db AAAA 60 fd00::1|" + local +
			"dir/z, line 8: a.example is skipped, because the name is outside the DNS zone corp.example",
		"0.10.in-addr.arpa.": "1.0.0.10.in-addr.arpa PTR 60 db.|" + local +
			"dir/z, line 7: fd00::1 is skipped, because the address is outside the DNS zone 0.10.in-addr.arpa (and 1 more like this)",
	} {
		if got := imported(zone, hosts, nil, false); got != want {
			t.Errorf("%s\n got %s\nwant %s", zone, got, want)
		}
	}
	if got := imported("in-addr.arpa.", "1.0.0.10 IN PTR db.corp.example.", nil, false); got != "1.0.0.10.in-addr.arpa PTR 60 db." {
		t.Errorf("a name that looks like an address: %s", got)
	}
}

func TestWhatAnImportDeletes(t *testing.T) {
	have := zones.New(t, corp, dnszone.Settings{}, "set a.corp.example A 10.0.0.1", "set b.corp.example A 10.0.0.2", "set b.corp.example TXT x",
		"set@dc2 b.corp.example A 10.2.0.2", "set db.corp.example ALIAS web.service.consul").Sorted()
	for _, c := range []struct {
		text  string
		merge bool
		want  string
	}{
		{"a A 10.0.0.1", false, "-b A|-b TXT"},
		{"10.0.0.1 a", false, "-b A"},
		{"a 5 A 10.0.0.1", true, "a A 5 10.0.0.1"},
		{"\ndb A 10.0.0.1", false, "dir/z, line 2: db.corp.example A: the name has a record of type ALIAS, " +
			"and an ALIAS gives it A, AAAA and SRV records: delete one of them"},
	} {
		if got := imported(corp, c.text, have, c.merge); got != c.want {
			t.Errorf("%q\n got %s\nwant %s", c.text, got, c.want)
		}
	}
}

func TestExportComesBack(t *testing.T) {
	z := zones.New(t, corp, dnszone.Settings{}, "set corp.example ALIAS web.service.consul", "set@dc2 *.corp.example ALIAS web.service.consul",
		`set $a.corp.example TXT "x;\"(" "\255"`, `set a\.b\;\032c.corp.example A 10.0.0.1`, `set \@.corp.example AAAA ::ffff:10.0.0.1`,
		`set in.corp.example TYPE999 \# 0`, "set@dc2 mx.corp.example MX 0 .", `set 10.corp.example CAA 0 issue "a; b"`,
		`set h.corp.example HTTPS 1 . alpn="h2,h3"`, `set only-in=x.corp.example ALIAS n.node.consul`)
	l := &dnszone.Listing{Zone: z.Info().Description()}
	var have []*dnszone.Set
	for _, s := range z.Sorted() {
		r := z.Record(s)
		again, err := r.Set()
		if err != nil || (s.Type != dnszone.SOA && !again.Same(s)) {
			t.Fatalf("%+v came back as %+v: %v", s, again, err)
		}
		l.Records, have = append(l.Records, r), append(have, again)
	}
	var out strings.Builder
	if err := Write(&out, l); err != nil {
		t.Fatal(err)
	}
	if got := imported(corp, out.String(), have, false); got != "" {
		t.Fatalf("the import of\n%s\nchanges %s", &out, got)
	}
	f, _ := read(corp, out.String())
	if !slices.EqualFunc(f.Entries, have, func(e *Entry, s *dnszone.Set) bool { return e.Key() == s.Key() }) {
		t.Errorf("records are missing in\n%s", &out)
	}
	ahead := strings.Replace(out.String(), fmt.Sprintf(" %d ", z.Serial), " 2000 ", 1)
	if got := imported(corp, ahead, have, false); !strings.Contains(got, " 2000 ") {
		t.Errorf("a later serial changes %q", got)
	}
}

func FuzzRead(f *testing.F) {
	f.Add("$TTL 1h\n@ SOA a b ( 1 2 3 4 5 )\n$GENERATE 1-2 a${0,2,n} A 10.0.0.$\n;consul: only-in=a b ALIAS c\n$INCLUDE inc")
	f.Add("10.0.0.1 a b\n")
	f.Fuzz(func(_ *testing.T, text string) { imported(corp, text, nil, false) })
}
