package configs

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

const eth0Template = "{{ GetInterfaceIP `^eth0$` }}"

// machineOf returns a machine with addresses such as "eth0=10.0.0.2/24". A trailing "~" marks a temporary address.
// The template {{ All }} gives all addresses, and any other template the first one.
func machineOf(addresses string) Host {
	var all []Interface
	var texts []string
	for field := range strings.FieldsSeq(addresses) {
		name, text, _ := strings.Cut(field, "=")
		text, temporary := strings.CutSuffix(text, "~")
		subnet := netip.MustParsePrefix(text)
		if !slices.ContainsFunc(all, func(i Interface) bool { return i.Name == name }) {
			all = append(all, Interface{Name: name})
		}
		i := &all[slices.IndexFunc(all, func(i Interface) bool { return i.Name == name })]
		i.Addrs, i.Subnets = append(i.Addrs, subnet.Addr()), append(i.Subnets, subnet)
		if temporary {
			i.Temporary = append(i.Temporary, subnet.Addr())
		}
		texts = append(texts, subnet.Addr().String())
	}
	h := testHost()
	h.Interfaces = func() ([]Interface, error) { return all, nil }
	h.Expand = func(text string) (string, error) {
		if text == "{{ All }}" {
			return strings.Join(texts, " "), nil
		}
		return texts[0], nil
	}
	return h
}

// startOn loads a configuration as a starting agent does.
func startOn(t *testing.T, dir, config, addresses string) *Settings {
	t.Helper()
	s, _, err := Load([]string{"-data-dir=" + dir, "-hcl=" + config}, machineOf(addresses))
	if err == nil {
		err = s.SaveAddresses()
	}
	if err != nil {
		t.Fatalf("%s on a machine with %s: %v", config, addresses, err)
	}
	return s
}

func TestAddressIsKept(t *testing.T) {
	const bind, one, six = `bind_addr = "` + eth0Template + `"`, "eth0=10.0.0.2/24", "eth0=fd00::2/64"
	for name, c := range map[string]struct{ config, before, after, want, missing string }{
		"larger subnet":       {bind, one, "eth0=10.9.0.2/16 " + one, "10.0.0.2", ""},
		"floating address":    {bind, one, "eth0=10.0.0.100/24 " + one, "10.0.0.2", ""},
		"IPv4 beside IPv6":    {bind, six, one + " " + six, "fd00::2", ""},
		"moved into a bridge": {bind, one, "docker0=172.17.0.1/16 br0=10.0.0.2/24", "10.0.0.2", ""},
		"advertise_addr":      {`advertise_addr = "{{ First }}"`, one, "tun0=10.8.0.2/24 " + one, "10.0.0.2", ""},
		"several results":     {`bind_addr = "{{ All }}"`, one, one + " eth0=10.9.0.2/16", "10.0.0.2", ""},
		"any, and Docker":     {``, one, "docker0=172.17.0.1/16 " + one, "10.0.0.2", ""},

		"new lease":                    {bind, one, "eth0=10.0.0.7/24", "10.0.0.7", ""},
		"new lease, and larger subnet": {bind, one, "eth0=10.0.9.2/16 eth0=10.0.0.7/24", "10.0.0.7", ""},
		"new lease, and one behind it": {bind, one, "eth0=10.0.0.7/24 eth0=10.0.0.3/24", "10.0.0.7", ""},
		"new lease, and shared address": {bind + "\n" + `dns_config { shared_addresses = ["10.0.0.53"] }`,
			one, "eth0=10.1.0.7/24 eth0=10.0.0.53/24", "10.1.0.7", "10.0.0.2"},
		"new network":          {bind, one, "eth0=10.1.0.7/24", "10.1.0.7", "10.0.0.2"},
		"new prefix, and IPv4": {bind, six, one + " eth0=fd01::2/64", "fd01::2", "fd00::2"},
		"IPv6 is late":         {bind, six, one, "10.0.0.2", "fd00::2"},

		"temporary":          {bind, "eth0=fd00::a/64~ eth0=fd01::2/64 " + six, "eth0=fd00::b/64~ " + six, "fd00::2", ""},
		"temporary, written": {`bind_addr = "fd00::a"`, "eth0=fd00::a/64~ " + six, "eth0=fd00::b/64~ " + six, "fd00::2", ""},
		"temporary, listed":  {`bind_addr = "{{ All }}"`, "eth0=fd00::a/64~ " + six, six, "fd00::2", ""},
		"temporary, and any": {`bind_addr = "::"`, "eth0=2001:db8::a/64~ eth0=2001:db8::2/64", "eth0=2001:db8::2/64", "2001:db8::2", ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			startOn(t, dir, c.config, c.before)
			a := startOn(t, dir, c.config, c.after).Addresses
			if missing, _ := netip.ParseAddr(c.missing); a.AdvertiseLAN.String() != c.want || a.Missing() != missing {
				t.Errorf("the second start advertises %s and misses %s, want %s and %s", a.AdvertiseLAN, a.Missing(), c.want, missing)
			}
			a = startOn(t, dir, c.config, c.before+" "+c.after).Addresses
			if a.AdvertiseLAN.String() != c.want || a.Missing().IsValid() {
				t.Errorf("a third start with all addresses advertises %s and misses %s, want %s", a.AdvertiseLAN, a.Missing(), c.want)
			}
		})
	}
}

func TestEditedValueChoosesAnew(t *testing.T) {
	const first, both = `bind_addr = "{{ First }}"`, "eth0=10.9.0.2/16 eth0=10.0.0.2/24"
	for _, edited := range []string{`bind_addr = "{{ Other }}"`, `bind_addr = "10.9.0.2"`} {
		dir := t.TempDir()
		startOn(t, dir, first, "eth0=10.0.0.2/24")
		for _, config := range []string{edited, first} {
			if got := startOn(t, dir, config, both).Addresses.Bind.String(); got != "10.9.0.2" {
				t.Errorf("%s after the edit to %s gives %s, want 10.9.0.2", config, edited, got)
			}
		}
	}
}

func TestMoveIsKept(t *testing.T) {
	const config, larger = `bind_addr = "` + eth0Template + `"`, "eth0=10.9.0.2/16 "
	dir, host := t.TempDir(), machineOf(larger+"eth0=10.0.0.7/24")
	s := startOn(t, dir, config, "eth0=10.0.0.2/24")
	to, err := s.Relocate(host, []netip.Addr{s.Addresses.Bind}, func(netip.Addr) string { return "eth0" })
	if err == nil {
		s, err = s.MovedTo(host, s.Node.Name, to)
	}
	if err != nil || s.Addresses.Bind.String() != "10.0.0.7" || s.SaveAddresses() != nil {
		t.Fatalf("the agent moves to %s (%v), want 10.0.0.7", to.Bind, err)
	}
	if got := startOn(t, dir, config, larger+"eth0=10.0.0.2/24 eth0=10.0.0.7/24").Addresses.Bind.String(); got != "10.0.0.7" {
		t.Errorf("the start after the move takes %s, want 10.0.0.7", got)
	}
}

func TestAddressOfFormerRelease(t *testing.T) {
	const bind = `bind_addr = "` + eth0Template + `"`
	const snapshot = "alive: machine 10.0.0.3:8301\nalive: machine 10.0.0.2:8301\nalive: other 10.0.0.3:8301\nleave\n"
	for config, want := range map[string]string{
		bind:                                     "10.0.0.2",
		bind + ` advertise_addr = "10.0.0.2"`:    "10.9.0.2",
		strings.ReplaceAll(bind, "eth0", "eth1"): "10.9.0.2",
	} {
		write(t, map[string]string{"data/serf/local.snapshot": snapshot})
		if got := startOn(t, "data", config, "eth0=10.9.0.2/16 eth0=10.0.0.3/24 eth0=10.0.0.2/24").Addresses.Bind.String(); got != want {
			t.Errorf("%s gives %s, want %s", config, got, want)
		}
	}
}

func TestDamagedAddressFile(t *testing.T) {
	for name, plant := range map[string]func(path string) error{
		"cut off":     func(path string) error { return os.WriteFile(path, []byte(`{"{{ First }}":"10.0`), 0o600) },
		"pipe":        func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"link":        func(path string) error { return os.Symlink("/dev/zero", path) },
		"our address": func(path string) error { return os.WriteFile(path, []byte(`{"{{ First }}":"192.0.0.8"}`), 0o600) },
	} {
		dir := t.TempDir()
		if err := plant(filepath.Join(dir, keptFile)); err != nil {
			t.Fatal(err)
		}
		s := startOn(t, dir, `bind_addr = "{{ First }}"`, "eth0=10.0.0.2/24 consul-dns=192.0.0.8/32")
		if got := s.Addresses.Bind.String(); got != "10.0.0.2" {
			t.Errorf("%s: the agent takes %s, want 10.0.0.2", name, got)
		}
	}
}

func TestOwnInterfacesAreNeverChosen(t *testing.T) {
	const ours = "consul-dns=192.0.0.8/32 consul-ready=10.53.0.53/32 consul-stale=10.53.0.54/32"
	for _, config := range []string{``, `bind_addr = "{{ All }}"`, `advertise_addr = "{{ All }}"`} {
		if got := startOn(t, t.TempDir(), config, ours+" eth0=10.0.0.2/24").Addresses.AdvertiseLAN.String(); got != "10.0.0.2" {
			t.Errorf("%q gives %s, want 10.0.0.2", config, got)
		}
		if s, _, err := Load([]string{"-data-dir=" + t.TempDir(), "-hcl=" + config}, machineOf(ours)); err == nil {
			t.Errorf("%q gives %s on a machine without an address of its own, want an error", config, s.Addresses.AdvertiseLAN)
		}
	}
}
