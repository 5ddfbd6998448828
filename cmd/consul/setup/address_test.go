package setup

import (
	"net/netip"
	"strings"
	"testing"

	"consul.internal/configs"
	"consul.internal/internal/durable"
)

// nic returns an interface with addresses. The words "default" and "bridge" set its flags, and a trailing "~" marks a temporary address.
func nic(name, words string) configs.Interface {
	i := configs.Interface{Name: name}
	for word := range strings.FieldsSeq(words) {
		text, temporary := strings.CutSuffix(word, "~")
		switch {
		case word == "default":
			i.DefaultRoute = true
		case word == "bridge":
			i.GuestBridge = true
		case temporary:
			i.Temporary = append(i.Temporary, netip.MustParseAddr(text))
			fallthrough
		default:
			i.Addrs = append(i.Addrs, netip.MustParseAddr(text))
		}
	}
	return i
}

func TestChooseAddress(t *testing.T) {
	type machine = []configs.Interface
	const none, unclear = "found no address", "this machine has the addresses"
	public, docker := nic("eth0", "default 11.0.0.1 fe80::1"), nic("docker0", "bridge 172.17.0.1")
	ours := machine{nic("lo", "127.0.0.1 ::1"), nic("consul-dns", "192.0.0.8"), nic("consul-ready", "10.53.0.53"), nic("consul-stale", "10.53.0.54")}
	for name, c := range map[string]struct {
		has  machine
		want string
	}{
		"public, and Docker":          {machine{docker, public}, "11.0.0.1"},
		"public, and any bridge":      {machine{nic("vmbr1", "bridge 10.10.10.1"), public}, "11.0.0.1"},
		"public, and Kubernetes":      {machine{nic("flannel.1", "10.244.0.0"), nic("kube-ipvs0", "10.96.0.1"), public}, "11.0.0.1"},
		"public, and private":         {machine{public, docker, nic("eth1", "10.0.0.2")}, "10.0.0.2"},
		"a bridge to the LAN":         {machine{public, nic("br0", "10.0.0.2")}, "10.0.0.2"},
		"a bridge with the route":     {machine{docker, nic("lan", "default bridge 10.0.0.2")}, "10.0.0.2"},
		"private, and a VPN":          {machine{nic("tailscale0", "100.64.0.2"), nic("eth0", "default 10.0.0.2")}, "10.0.0.2"},
		"a floating address":          {machine{nic("eth0", "default 10.0.0.2 10.9.0.2")}, "10.0.0.2"},
		"both families":               {machine{nic("eth0", "default fd00::2 10.0.0.2")}, "10.0.0.2"},
		"privacy addresses":           {machine{nic("eth0", "default 2001:db8::a~ 2001:db8::2")}, "2001:db8::2"},
		"two private networks":        {machine{public, nic("eth1", "10.0.0.2"), nic("wg0", "10.8.0.2")}, unclear},
		"two default routes":          {machine{nic("eth0", "default 10.0.0.2"), nic("wlan0", "default 10.1.0.2")}, unclear},
		"a private alias, and a VPC":  {machine{nic("eth0", "default 11.0.0.1 10.19.0.5"), nic("eth1", "10.114.0.2")}, unclear},
		"only Docker":                 {machine{docker}, none},
		"only a link-local address":   {machine{nic("eth0", "169.254.0.2")}, none},
		"only the product's own ones": {nil, none},
	} {
		addr, err := chooseAddress(append(c.has, ours...))
		if refused := err != nil && strings.Contains(err.Error(), c.want) && strings.Contains(err.Error(), "-bind"); !refused && addr.String() != c.want {
			t.Errorf("%s: chooseAddress returns %s, %v; want %s", name, addr, err, c.want)
		}
	}
}

// TestSecondAddressKeepsTheTemplate enrols a machine whose interface has an address that the template prefers.
func TestSecondAddressKeepsTheTemplate(t *testing.T) {
	const second = "10.8.0.5"
	eth0 := func(own string) []configs.Interface {
		i := nic("eth0", second+" "+own)
		i.Subnets = []netip.Prefix{netip.MustParsePrefix(second + "/16"), netip.MustParsePrefix(own + "/24")}
		return []configs.Interface{i}
	}
	s := &setup{layout: &layout{dataDir: t.TempDir() + "/data", uid: durable.SameOwner, gid: durable.SameOwner}}
	s.bindTo(eth0("10.0.0.2"), netip.MustParseAddr("10.0.0.2"), func(string) netip.Addr { return netip.MustParseAddr(second) })
	if err := s.saveFirstAddress(); err != nil {
		t.Fatal(err)
	}
	for _, own := range []string{"10.0.0.2", "10.0.0.7"} { // the second is a new lease
		host := configs.SystemHost()
		host.Interfaces = func() ([]configs.Interface, error) { return eth0(own), nil }
		host.Expand = func(string) (string, error) { return second, nil }
		got, _, err := configs.Load([]string{"-node=a", "-data-dir=" + s.dataDir, "-bind=" + s.bind}, host)
		if err != nil {
			t.Fatal(err)
		}
		if got.Addresses.Bind.String() != own {
			t.Errorf("with %s, the agent takes %s, want %s", s.bind, got.Addresses.Bind, own)
		}
	}
}
