package extcheck_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/model/extcheck"
)

func says(err error, want string) bool {
	return (err == nil) == (want == "") && (err == nil || strings.Contains(err.Error(), want))
}

func TestGuard(t *testing.T) {
	everything := extcheck.Guard{
		Allow:   []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")},
		IsAgent: func(to netip.AddrPort) bool { return to == netip.MustParseAddrPort("10.20.0.9:443") },
	}
	for to, want := range map[string]string{
		"10.20.0.1:5432": "", "10.20.0.1:443": "", "[fd00::1]:80": "", "[::ffff:10.20.0.1]:80": "", "[64:ff9b::a14:1]:80": "",
		"127.0.0.1:80": "loopback", "127.9.9.9:80": "loopback", "[::1]:80": "loopback", "[::ffff:127.0.0.1]:80": "loopback",
		"[64:ff9b::7f00:1]:80": "loopback", "[::1%lo]:80": "loopback",
		"0.0.0.0:80": "unspecified", "0.1.2.3:80": "unspecified", "[::]:80": "unspecified", "[::ffff:0.0.0.0]:80": "unspecified",
		"169.254.0.1:80": "link-local", "[fe80::1%eth0]:80": "link-local", "[::ffff:169.254.0.1]:80": "link-local",
		"[64:ff9b::a9fe:1]:80": "link-local", "[fd00:ec2::254]:80": "metadata",
		"240.0.0.1:80": "virtual", "250.1.0.1:80": "virtual", "255.255.255.255:80": "virtual",
		"224.0.0.1:80": "multicast", "[ff02::1]:80": "multicast",
		"10.20.0.1:8500": "agents", "10.20.0.1:8300": "agents", "10.20.0.1:8600": "agents",
		"10.20.0.9:443": "agents", "[::ffff:10.20.0.9]:443": "agents",
	} {
		if err := everything.Judge(netip.MustParseAddrPort(to)); !says(err, want) {
			t.Errorf("%s: %v, want %q", to, err, want)
		}
	}
	if err := everything.Judge(netip.AddrPort{}); err == nil {
		t.Error("an invalid address is allowed")
	}
	some := extcheck.Guard{Allow: []netip.Prefix{netip.MustParsePrefix("10.20.0.0/16")}}
	for to, want := range map[string]string{"10.20.255.1:80": "", "10.21.0.1:80": "allow", "[64:ff9b::a14:1]:80": "allow"} {
		if err := some.Judge(netip.MustParseAddrPort(to)); !says(err, want) {
			t.Errorf("%s with one network: %v, want %q", to, err, want)
		}
		if err := (extcheck.Guard{}).Judge(netip.MustParseAddrPort(to)); err == nil {
			t.Errorf("an empty list allows %s", to)
		}
	}
}

func TestTaskFor(t *testing.T) {
	const url = "http://db.example/"
	for _, c := range []struct {
		check definition.Check
		want  string
	}{
		{definition.Check{TCP: "db:5432"}, ""},
		{definition.Check{HTTP: url, Method: "HEAD", Header: map[string][]string{"Accept": {"*/*"}}}, ""},
		{definition.Check{H2PING: "db:443"}, ""},
		{definition.Check{HTTP: url, Method: "DELETE"}, "only GET and HEAD"},
		{definition.Check{HTTP: url, Header: map[string][]string{"X-HTTP-Method-Override": {"DELETE"}}}, "only GET and HEAD"},
		{definition.Check{HTTP: url, Body: "FLUSHALL"}, "no request body"},
		{definition.Check{HTTP: url + strings.Repeat("x", 9000)}, "the limit is 8192"},
		{definition.Check{HTTP: "file:///etc/passwd"}, "must be a URL"},
		{definition.Check{HTTP: url, TCP: "db:1"}, "only one kind"},
		{definition.Check{Args: []string{"true"}}, "run only http"},
		{definition.Check{TTL: time.Minute}, "run only http"},
		{definition.Check{OSService: "ssh"}, "run only http"},
		{definition.Check{TCP: "db:1", FailuresBeforeCritical: 3}, "no thresholds"},
		{definition.Check{TCP: "db:1", Timeout: time.Hour}, "at most 1m"},
	} {
		if _, err := extcheck.TaskFor(&c.check); !says(err, c.want) {
			t.Errorf("%.80v: %v, want %q", c.check.HTTP+c.check.TCP, err, c.want)
		}
	}
}

func TestTimesAreBounded(t *testing.T) {
	for given, want := range map[time.Duration][2]time.Duration{
		0: {30 * time.Second, 10 * time.Second}, -1: {time.Second, 10 * time.Second},
		time.Millisecond: {time.Second, time.Millisecond}, time.Hour: {time.Hour, time.Minute},
	} {
		task := extcheck.Task{Definition: catalog.CheckDefinition{Interval: catalog.Duration(given), Timeout: catalog.Duration(given)}}
		if got := [2]time.Duration{task.Interval(), task.Timeout()}; got != want {
			t.Errorf("%v gives the interval and timeout %v, want %v", given, got, want)
		}
	}
}

func TestWarnings(t *testing.T) {
	r := &catalog.Registration{Node: &catalog.Node{}, Checks: []*catalog.Check{
		{CheckID: "none"}, {CheckID: "tcp", Definition: catalog.CheckDefinition{TCP: "db:1"}},
	}}
	if list := extcheck.Warnings(r); len(list) != 1 || !strings.Contains(string(list[0]), "external-node=true") {
		t.Errorf("without the metadata: %q", list)
	}
	r.Node.Meta = map[string]string{extcheck.MetaNode: "true"}
	if list := extcheck.Warnings(r); len(list) != 0 {
		t.Errorf("with the metadata: %q", list)
	}
}
