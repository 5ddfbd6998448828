package configs

import (
	"slices"
	"strings"
	"testing"
)

const linkTLS = `server = true tls { defaults { ca_file = "ca.pem" cert_file = "c.pem" key_file = "k.pem" } } `

func TestLinks(t *testing.T) {
	s, _ := mustLoad(t, "-data-dir=d", "-hcl", linkTLS+`federation { link = ["hub.example.com", "hub.example.com:8300", "10.0.0.1:443", "::1", "[::2]:1"] }`)
	if want := []string{"hub.example.com:8300", "10.0.0.1:443", "[::1]:8300", "[::2]:1"}; !slices.Equal(s.Federation.Link, want) {
		t.Errorf("the links are %q", s.Federation.Link)
	}
	s, warnings := mustLoad(t, "-data-dir=d", "-hcl", `federation { link = ["hub"] }`)
	if len(s.Federation.Link) > 0 || len(warnings) != 1 || !strings.Contains(warnings[0], "no effect on a client agent") {
		t.Errorf("a client agent has the links %q and the warnings %q", s.Federation.Link, warnings)
	}
	for text, want := range map[string]string{
		`server = true federation { link = ["hub"] }`:                     "needs TLS",
		linkTLS + `federation { link = ["hub"] } ports { serf_wan = -1 }`: "needs the WAN pool",
		linkTLS + `federation { link = ["https://hub:8300"] }`:            "is not the address of a server",
		linkTLS + `federation { link = ["hub:0"] }`:                       "is not the address of a server",
		linkTLS + `federation { link = ["10.0.0.256"] }`:                  "is not the address of a server",
		linkTLS + `federation { link = [""] }`:                            "is not the address of a server",
		`advertise_addr_wan = "10.0.0.256"`:                               "is not an IP address",
		`advertise_addr_wan = "office:70000"`:                             "its port is not between 1 and 65535",
		`advertise_addr_wan = "` + strings.Repeat("a.", 50) + `com"`:      "the maximum is 100",
	} {
		if _, _, err := Load([]string{"-data-dir=d", "-hcl", text}, testHost()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Load(%s) = %v, want an error with %q", text, err, want)
		}
	}
}

func TestAdvertisedPortAndName(t *testing.T) {
	for text, want := range map[string][3]string{ // where the server is reached, and the tagged addresses wan and wan_ipv4
		"198.51.100.1":           {"", "198.51.100.1", "198.51.100.1"},
		"198.51.100.1:18300":     {"198.51.100.1:18300", "198.51.100.1", "198.51.100.1"},
		"[2001:db8::1]:443":      {"[2001:db8::1]:443", "2001:db8::1", ""},
		"office.example.com":     {"office.example.com:8300", "office.example.com", ""},
		"office.example.com:443": {"office.example.com:443", "office.example.com", ""},
	} {
		s, _ := mustLoad(t, "-data-dir=d", "-server", "-advertise-wan="+text)
		if got := [3]string{s.Addresses.ReachWAN, s.Agent.TaggedAddresses["wan"], s.Agent.TaggedAddresses["wan_ipv4"]}; got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}
