package configs

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/dnsserver/observe"
	"consul.internal/dnsserver/recurse"
)

func TestRecursors(t *testing.T) {
	s, warnings := mustLoad(t, "-data-dir=x", "-client=127.0.0.1", "-hcl", `
recursors = ["10.0.0.53", "10.0.0.53", "[2001:db8::53]:5353", "2001:db8::54"]
dns_config {
  recursor_strategy = "random"
  recursor_timeout  = "400ms"
  recursion_allow   = ["10.1.2.3/8", "192.0.2.7"]
}
`)
	d := s.DNS.Recursion
	if got := fmt.Sprint(d.Upstreams, " ", d.Strategy, " ", d.Timeout, d.Allow); got !=
		"[10.0.0.53:53 [2001:db8::53]:5353 [2001:db8::54]:53] random 400ms [10.0.0.0/8 192.0.2.7/32]" {
		t.Errorf("got %s", got)
	}
	if d.AllowLocal {
		t.Error("the machine's addresses are allowed besides recursion_allow")
	}
	if got := strings.Join(warnings, "|"); strings.Contains(got, "no effect") {
		t.Errorf("warnings %s", got)
	}
}

func TestRecursorDefaults(t *testing.T) {
	s, _ := mustLoad(t, "-data-dir=x", "-client=127.0.0.1")
	d := s.DNS.Recursion
	if len(d.Upstreams) != 0 || d.Strategy != recurse.Sequential || d.Timeout != 2*time.Second || !strings.Contains(fmt.Sprint(d.Allow), "192.168.0.0/16") {
		t.Errorf("got %+v", d)
	}
	if !d.AllowLocal || !d.RandomCase || d.Shares != recurse.DefaultConfig().Shares {
		t.Errorf("got %+v", d)
	}
}

func TestRecursorMistakes(t *testing.T) {
	for _, tt := range []struct{ hcl, want string }{
		{`recursors = ["10.0.0"]`, `flags-0.hcl:1:1: recursors: 10.0.0: "10.0.0" is not an IP address`},
		{`recursors = ["0.0.0.0"]`, "recursors: 0.0.0.0: a DNS server cannot be 0.0.0.0"},
		{`recursors = ["10.0.0.1:0"]`, "a port above 0"},
		{`recursors = ["224.0.0.1"]`, "a multicast or broadcast address"},
		{`recursors = ["127.0.0.1:8600"]`, "recursors: 127.0.0.1:8600 is this agent's own DNS address (127.0.0.1:8600)"},
		{`recursors = ["10.0.0.5:8600"] addresses { dns = "0.0.0.0" }`, "is this agent's own DNS address (0.0.0.0:8600)"},
		{`dns_config { recursor_strategy = "fastest" }`, `dns_config.recursor_strategy cannot be "fastest": use sequential or random`},
		{`dns_config { recursor_timeout = "0s" }`, "dns_config.recursor_timeout cannot be 0s"},
		{`dns_config { recursor_max_ttl = "-1s" }`, "dns_config.recursor_max_ttl: -1s is negative"},
		{`recursors = ["tls://resolver.example"]`, "has no IP address as its host"},
		{`dns_config { recursor_ca_file = "/nowhere.pem" }`, "dns_config.recursor_ca_file: open /nowhere.pem"},
		{`dns_config { recursor_max_queries = 0 }`, "dns_config.recursor_max_queries cannot be 0"},
		{`dns_config { limit_exempt = ["lan"] }`, `dns_config.limit_exempt: "lan" is not a network`},
		{`dns_config { max_udp_size = 511 }`, "dns_config.max_udp_size: 511 is less than the 512 bytes that every client accepts"},
		{`dns_config { cookies = "on" }`, `dns_config.cookies cannot be "on": use public, all or none`},
		{`dns_config { response_rate_limit = -1 }`, "dns_config.response_rate_limit: -1 is negative"},
		{`dns_config { unknown_name_limit = -1 }`, "dns_config.unknown_name_limit: -1 is negative"},
		{`dns_config { dnstap { socket = "tap.sock" } }`, `dns_config.dnstap.socket: "tap.sock" is not an absolute path`},
		{`dns_config { query_log { path = "q.log" } }`, `dns_config.query_log.path: "q.log" is not an absolute path`},
		{`dns_config { query_log { sampel = 1 } }`, `sample`},
		{`dns_config { version_bind = "ü" }`, "printable ASCII"},
		{`dns_config { recursion_allow = ["lan"] }`, `dns_config.recursion_allow: "lan" is not a network`},
	} {
		_, _, err := Load([]string{"-data-dir=x", "-client=127.0.0.1", "-hcl", tt.hcl}, testHost())
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v", tt.hcl, err)
		}
	}
	// The agent's DNS port on another address is another server.
	mustLoad(t, "-data-dir=x", "-client=127.0.0.1", "-hcl", `recursors = ["127.0.0.2:8600", "10.0.0.5:8600"]`)
}

// TestObserve checks that the query log and dnstap have their own samples and limits,
// and are off by default.
func TestObserve(t *testing.T) {
	for _, tt := range []struct {
		hcl  string
		want observe.Config
	}{
		{``, observe.Config{QueryLog: observe.QueryLog{MaxBytes: 100e6, MaxFiles: 5}}},
		{`query_log { path = "/q" }`, observe.Config{QueryLog: observe.QueryLog{Path: "/q", MaxBytes: 100e6, MaxFiles: 5}}},
		{`query_log { sample = 3 rotate_bytes = 0 rotate_max_files = 2 } dnstap { socket = "/t" sample = 4 }`,
			observe.Config{QueryLog: observe.QueryLog{Sample: 3, MaxFiles: 2}, Tap: observe.Tap{Socket: "/t", Sample: 4}}},
	} {
		s, _ := mustLoad(t, "-data-dir=x", "-hcl", "dns_config { "+tt.hcl+" }")
		if s.DNS.Observe != tt.want {
			t.Errorf("Load(%s) gave %+v, want %+v", tt.hcl, s.DNS.Observe, tt.want)
		}
	}
}

func TestEncryptedRecursors(t *testing.T) {
	const encrypted = `"tls://10.0.0.53#Resolver.example", "https://10.0.0.54"`
	for list, warns := range map[string]bool{encrypted: false, encrypted + `, "10.0.0.55"`: true} {
		s, warnings := mustLoad(t, "-data-dir=x", "-client=127.0.0.1", "-hcl", "recursors = ["+list+"]")
		if got := fmt.Sprint(s.DNS.Recursion.Upstreams[:2]); got != "[tls://10.0.0.53:853#resolver.example https://10.0.0.54:443/dns-query]" {
			t.Errorf("got %s", got)
		}
		if got := strings.Join(warnings, "|"); strings.Contains(got, "10.0.0.55:53 is not encrypted") != warns {
			t.Errorf("%s: warnings %s", list, got)
		}
	}
}
