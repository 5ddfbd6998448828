package upstream

import (
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for in, want := range map[string]string{
		"10.0.0.1": "10.0.0.1:53", "10.0.0.1:5353": "10.0.0.1:5353", "2001:db8::1": "[2001:db8::1]:53",
		"[2001:db8::1]": "[2001:db8::1]:53", "[2001:db8::1]:54": "[2001:db8::1]:54", "::ffff:10.0.0.1": "10.0.0.1:53",
		"fe80::1%eth0":                     "[fe80::1%eth0]:53",
		"tls://10.0.0.1":                   "tls://10.0.0.1:853",
		"TLS://[2001:db8::1]:8853#R.Corp.": "tls://[2001:db8::1]:8853#r.corp",
		"https://10.0.0.1#r.corp":          "https://10.0.0.1:443/dns-query#r.corp",
		"https://10.0.0.1:8443/q/a1":       "https://10.0.0.1:8443/q/a1",
	} {
		if got, err := Parse(in); err != nil || got.String() != want {
			t.Errorf("%s: got %v, %v", in, got, err)
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for in, want := range map[string]string{
		"": "not an IP", "dns": "not an IP", "10.0.0.1:x": "not an IP", "10.0.0.1:65536": "not an IP", "10.0.0": "not an IP",
		"10.0.0.1#name": "not an IP", "10.0.0.1:0": "port above 0", "0.0.0.0": "every address", "tls://[::]": "every address",
		"224.0.0.251": "multicast", "255.255.255.255": "broadcast",
		"tls://dns.example": "after the address", "https://dns.example/dns-query": "after the address",
		"tls://10.0.0.1/q": "has a path", "quic://10.0.0.1": "unknown scheme", "https://10.0.0.1/a b": "invalid path",
		"tls://10.0.0.1#": "no valid host name", "tls://10.0.0.1#a b.example": "no valid host name",
	} {
		if got, err := Parse(in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v; want %q", in, got, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"10.0.0.1", "tls://[::1]:1#a.b", "https://10.0.0.1/q?x=1#a"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		a, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(a.Full()); err != nil || again != a {
			t.Errorf("%q became %v, and then %v, %v", text, a, again, err)
		}
	})
}

func TestOnlyFullShowsTheQuery(t *testing.T) {
	const full, shown = "https://10.0.0.1:443/q?key=s3cret#a", "https://10.0.0.1:443/q#a"
	if a, err := Parse(full); err != nil || a.Full() != full || a.String() != shown {
		t.Errorf("Parse(%s) = %s, shown as %s, %v; want it to be shown as %s", full, a.Full(), a, err, shown)
	}
	if _, err := Parse("https://name/q?key=s3cret"); err == nil || strings.Contains(err.Error(), "s3cret") {
		t.Errorf("got the error %v, want one without the query", err)
	}
}
