package configs

import (
	"net/netip"
	"strings"
	"testing"

	"consul.internal/agent/containers"
)

func TestContainersKeys(t *testing.T) {
	s, warnings := mustLoad(t, "-data-dir=d", "-node=n", "-bind=127.0.0.1", "-hcl", `advertise_addr_ipv6 = "fd00::1"`, "-hcl",
		`containers { enabled = true, socket = "unix:///run/p.sock", token = "t", network = "app", image_names = true, unnamed = true }`)
	want := containers.Config{
		Enabled: true, Socket: "/run/p.sock", Network: "app", ImageNames: true, Unnamed: true,
		NodeName: "n", Address: netip.MustParseAddr("127.0.0.1"), OtherAddress: netip.MustParseAddr("fd00::1"), File: "d/containers.json",
	}
	if s.Containers != want || !s.Agent.Containers || s.Agent.Set.ContainerToken != "t" || len(warnings) != 0 {
		t.Errorf("%+v, warnings %q", s.Containers, warnings)
	}
	for hcl, text := range map[string]string{
		`containers { socket = "/run/p.sock" }`:                                            "set containers.enabled = true",
		"containers { enabled = true }\nacl { enabled = true, default_policy = \"deny\" }": "set containers.token",
	} {
		if _, warnings := mustLoad(t, "-data-dir=d", "-hcl", hcl); !strings.Contains(strings.Join(warnings, "\n"), text) {
			t.Errorf("%s: warnings %q", hcl, warnings)
		}
	}
	for hcl, text := range map[string]string{
		`containers { socket = "tcp://127.0.0.1:2375" }`: ":1:14: containers.socket must be the absolute path",
		`containers { token = "t\n" }`:                   ":1:14: containers.token contains a newline",
	} {
		if _, _, err := Load([]string{"-data-dir=d", "-hcl", hcl}, testHost()); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("Load(%s) = %v, want an error with %q", hcl, err, text)
		}
	}
}
