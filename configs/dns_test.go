package configs

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/model/lookups"
)

// TestTransfer checks the keys for zone transfers.
func TestTransfer(t *testing.T) {
	s, _ := mustLoad(t, "-data-dir=x", "-client=127.0.0.1", "-server", "-hcl", `
dns_config {
  transfer {
    allow  = ["192.0.2.0/24", "2001:db8::1"]
    notify = ["192.0.2.53", "[2001:db8::53]:5353"]
    key "second" { algorithm = "hmac-sha512" secret = "c2VjcmV0IG9mIHNpeHRlZW4gYnl0ZXM=" }
    key "third" { secret = "c2VjcmV0IG9mIHNpeHRlZW4gYnl0ZXM=" }
    notify_key = "third"
  }
}`)
	got := fmt.Sprint(s.DNS.Transfer)
	if want := "{[192.0.2.0/24 2001:db8::1/128] [{second hmac-sha512 c2VjcmV0IG9mIHNpeHRlZW4gYnl0ZXM=} {third hmac-sha256 " +
		"c2VjcmV0IG9mIHNpeHRlZW4gYnl0ZXM=}] [192.0.2.53:53 [2001:db8::53]:5353] third []}"; got != want {
		t.Errorf("got %s", got)
	}
}

func TestTransferMistakes(t *testing.T) {
	for _, tt := range []struct{ hcl, want string }{
		{`dns_config { transfer { allow = ["lan"] } }`, `dns_config.transfer.allow: "lan" is not a network`},
		{`dns_config { transfer { notify = ["ns2"] } }`, `"ns2" is not an IP address`},
		{`dns_config { transfer { notify = ["192.0.2.1"] } }`, "none may transfer the zone"},
		{`dns_config { transfer { key "a" { secret = "c2hvcnQ=" } } }`, "must be at least 16 bytes in base64"},
		{`dns_config { transfer { key "a" { sekret = "x" } } }`, `nearest valid key is "secret"`},
		{`server = false dns_config { transfer { allow = ["10.0.0.0/8"] } }`, "this agent is a client"},
	} {
		_, _, err := Load([]string{"-data-dir=x", "-client=127.0.0.1", "-hcl", "server = true", "-hcl", tt.hcl}, testHost())
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v", tt.hcl, err)
		}
	}
}

// TestPTRTTLKey checks the default, the reading and the error of dns_config.ptr_ttl.
func TestPTRTTLKey(t *testing.T) {
	for text, want := range map[string]time.Duration{
		`dns_config { node_ttl = "9s" }`: 0,
		`dns_config { ptr_ttl = "11s" }`: 11 * time.Second,
	} {
		s, _ := mustLoad(t, "-data-dir=d", "-hcl", text)
		if s.DNS.PTRTTL != want {
			t.Errorf("%s: got %v, want %v", text, s.DNS.PTRTTL, want)
		}
	}
	_, _, err := Load([]string{"-data-dir=d", "-hcl", `dns_config { ptr_ttl = "-1s" }`}, testHost())
	if err == nil || !strings.Contains(err.Error(), ":1:14: dns_config.ptr_ttl: -1s is negative") {
		t.Errorf("got %v", err)
	}
}

// TestPrivateClients checks that max_udp_size applies to private addresses only if limit_exempt is set.
func TestPrivateClients(t *testing.T) {
	for hcl, want := range map[string]bool{``: false, `dns_config { limit_exempt = ["127.0.0.1"] }`: true} {
		s, _ := mustLoad(t, "-data-dir=x", "-client=127.0.0.1", "-hcl", hcl)
		if g := s.DNS.Guard; g.CapPrivate != want || g.Cookies != "public" {
			t.Errorf("Load(%q) gave guard %+v, want CapPrivate %v and public cookies", hcl, g, want)
		}
	}
}

func TestRecursorMaxTTLKey(t *testing.T) {
	for hcl, want := range map[string]time.Duration{``: 24 * time.Hour, `dns_config { recursor_max_ttl = "0s" }`: 0} {
		s, _ := mustLoad(t, "-data-dir=x", "-client=127.0.0.1", "-hcl", hcl)
		if got := s.DNS.Recursion.MaxTTL; got != want {
			t.Errorf("%q: got %v, want %v", hcl, got, want)
		}
	}
}

func TestForwardZonesKey(t *testing.T) {
	s, _ := mustLoad(t, "-data-dir=d", "-hcl", `dns_config { forward_zones = { "vpn.example" = ["10.8.0.1", "dns.service.consul"] } }`)
	if got := s.DNS.ForwardZones["vpn.example"]; len(got) != 2 {
		t.Errorf("got %v", s.DNS.ForwardZones)
	}
	for zones, want := range map[string]string{
		`"a.example" = []`: "no server is given", `"a.example" = ["ns.example"]`: "neither an IP address", `"." = ["10.0.0.1"]`: "the root",
		`"a.consul" = ["10.0.0.1"]`: "within the agent's domain", `"a.example" = ["10.0.0.1"], "A.example." = ["10.0.0.1"]`: "listed twice",
	} {
		_, _, err := Load([]string{"-data-dir=d", "-hcl", `dns_config { forward_zones = { ` + zones + ` } }`}, testHost())
		if err == nil || !strings.Contains(err.Error(), ":1:14: dns_config.forward_zones: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", zones, err)
		}
	}
}

func TestKeepPrivateNamesKey(t *testing.T) {
	for text, want := range map[string]bool{`dns_config {}`: false, `dns_config { keep_private_names = true }`: true} {
		s, _, err := Load([]string{"-data-dir=d", "-hcl", text}, testHost())
		if err != nil {
			t.Fatal(err)
		}
		if s.DNS.KeepPrivateNames != want {
			t.Errorf("%s: got %v, want %v", text, s.DNS.KeepPrivateNames, want)
		}
	}
}

func TestRecordLookupsKey(t *testing.T) {
	for text, want := range map[string]lookups.Mode{``: lookups.Agents, `record_lookups = "off"`: lookups.Off} {
		if s, _ := mustLoad(t, "-data-dir=d", "-hcl", text); s.Lookups != want {
			t.Errorf("%q: got %q, want %q", text, s.Lookups, want)
		}
	}
}
