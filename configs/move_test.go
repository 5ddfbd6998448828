package configs

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// hostOf returns a machine with pairs such as "eth0=10.0.0.5". The template {{ 0 }} gives the first address, and so on.
func hostOf(pairs string) Host {
	h, all := testHost(), []Interface{}
	var templates []string
	for i, pair := range strings.Fields(pairs) {
		name, a, _ := strings.Cut(pair, "=")
		all = append(all, Interface{Name: name, Addrs: []netip.Addr{netip.MustParseAddr(a)}})
		templates = append(templates, "{{ "+string(rune('0'+i))+" }}", a)
	}
	h.Interfaces = func() ([]Interface, error) { return all, nil }
	h.Expand = func(text string) (string, error) {
		return strings.NewReplacer(append(templates, "{{ 0 }}", "", "{{ 1 }}", "")...).Replace(text), nil
	}
	return h
}

func TestRelocate(t *testing.T) {
	const one, dual = "eth0=10.0.0.5", "eth0=10.0.0.5 eth0=2001:db8::5"
	for name, c := range map[string]struct{ config, before, after, want string }{
		"any":                  {``, one, "eth0=10.0.0.7", "10.0.0.7"},
		"any, and a bridge":    {``, one, "docker0=172.17.0.1 eth0=10.0.0.7", "10.0.0.7"},
		"any, only a bridge":   {``, one, "docker0=172.17.0.1", "No private IPv4 address"},
		"any, link-local":      {``, one, "eth0=169.254.0.7", "No private IPv4 address"},
		"any, two":             {``, one, "eth0=10.0.0.7 eth0=10.0.0.8", "Multiple private IPv4"},
		"any IPv6":             {`bind_addr = "::"`, "eth0=2001:db8::5", "eth0=2001:db8::7", "2001:db8::7"},
		"bind template":        {`bind_addr = "{{ 0 }}"`, one, "eth0=10.0.0.7", "10.0.0.7"},
		"advertise template":   {`advertise_addr = "{{ 0 }}"`, one, "eth0=10.0.0.7", "10.0.0.7"},
		"template, elsewhere":  {`bind_addr = "{{ 0 }}"`, one, "tun0=10.8.0.7", "10.8.0.7, which is not on the interface of 10.0.0.5"},
		"template, nothing":    {`bind_addr = "{{ 0 }}"`, one, "", "matches no address"},
		"fixed bind":           {`bind_addr = "10.0.0.5"`, one, "eth0=10.0.0.7", "no network interface"},
		"fixed advertise":      {`advertise_addr = "10.0.0.5"`, one, "eth0=10.0.0.7", "names the lost address"},
		"fixed client address": {`client_addr = "10.0.0.5"`, one, "eth0=10.0.0.7", "client_addr"},
		"WAN behind NAT":       {`advertise_addr_wan = "192.0.2.1"`, one, "eth0=10.0.0.7", "10.0.0.7 10.0.0.7 invalid IP 192.0.2.1"},
		"tagged only": {
			`bind_addr = "10.0.0.5", advertise_addr_ipv6 = "{{ 1 }}"`, dual, "eth0=10.0.0.5 eth0=2001:db8::7", "10.0.0.5 10.0.0.5 2001:db8::7",
		},
		"tagged, but not node": {
			`advertise_addr = "10.0.0.5", advertise_addr_ipv6 = "{{ 1 }}"`, dual, "eth0=10.0.0.7 eth0=2001:db8::7", "names the lost address",
		},
	} {
		t.Run(name, func(t *testing.T) {
			before, after := hostOf(c.before), hostOf(c.after)
			s, _, err := Load([]string{"-data-dir=" + t.TempDir(), "-hcl=" + c.config}, before)
			if err != nil {
				t.Fatal(err)
			}
			var lost []netip.Addr
			for _, a := range s.Addresses.Advertised() {
				if before.InterfaceOf(a) != "" && after.InterfaceOf(a) == "" {
					lost = append(lost, a)
				}
			}
			next, err := s.Relocate(after, lost, before.InterfaceOf)
			got := strings.TrimPrefix(fmt.Sprint(next.Advertised()), "[")
			_, notIP := netip.ParseAddr(strings.Fields(c.want)[0])
			if (notIP == nil && (err != nil || !strings.HasPrefix(got, c.want))) || (notIP != nil && !strings.Contains(fmt.Sprint(err), c.want)) {
				t.Errorf("got %s, %v; want %s", got, err, c.want)
			}
		})
	}
}

func TestMovedToReadsNoFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.hcl")
	if err := os.WriteFile(file, []byte(`node_name = "n-{{ 0 }}", service { name = "web" }`), 0o600); err != nil {
		t.Fatal(err)
	}
	s, _, err := Load([]string{"-data-dir=" + t.TempDir(), "-config-file=" + file, "-retry-join=a"}, hostOf("eth0=10.0.0.5"))
	if err = errors.Join(err, os.Remove(file)); err != nil {
		t.Fatal(err)
	}
	for _, address := range []string{"10.0.0.7", "10.0.0.8"} {
		host := hostOf("eth0=" + address)
		to, err := s.Relocate(host, s.Addresses.Advertised()[:1], func(netip.Addr) string { return "eth0" })
		if err != nil {
			t.Fatal(err)
		}
		next, err := s.MovedTo(host, s.Node.Name, to)
		if err != nil {
			t.Fatal(err)
		}
		if changed, _ := Diff(s, next); len(changed) > 0 || next.Agent.NodeName != "n-10.0.0.5" || next.Agent.TaggedAddresses["lan"] != address {
			t.Errorf("changed are %q; the node is %s at %v", changed, next.Agent.NodeName, next.Agent.TaggedAddresses)
		}
		s = next
	}
}
