package configs

import (
	"net/netip"
	"strings"
	"testing"
)

func TestSharedAddressIsNotAdvertised(t *testing.T) {
	host := testHost()
	host.Interfaces = func() ([]Interface, error) {
		return []Interface{{Name: "eth0", Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.5"), netip.MustParseAddr("10.0.0.6")}}}, nil
	}
	for arg, want := range map[string]string{
		"-bind=0.0.0.0": "10.0.0.6", "-bind={{ GetPrivateIP }}": "10.0.0.6", "-bind={{ Two }}": "127.0.0.1",
		"-bind=10.0.0.5": "only this machine has", "-advertise=10.0.0.5": "only this machine has",
		`-hcl=dns_config { cookie_secret = "abcd" }`: "32 hex digits",
	} {
		s, _, err := Load([]string{"-data-dir=d", `-hcl=dns_config { shared_addresses = ["10.0.0.5"] }`, arg}, host)
		if err == nil && s.Addresses.AdvertiseLAN.String() != want {
			t.Errorf("%s: advertises %s, want %s", arg, s.Addresses.AdvertiseLAN, want)
		}
		if err != nil && (!strings.Contains(want, " ") || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %s", arg, err, want)
		}
	}
}
