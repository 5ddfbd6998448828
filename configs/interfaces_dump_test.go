package configs

import (
	"net"
	"slices"
	"testing"
)

func TestSubnetsAreThoseOfPackageNet(t *testing.T) {
	all, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	got, err := subnetsByInterface(all)
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range all {
		if addrs, err := i.Addrs(); err == nil && !slices.Equal(got[i.Index], subnetsOf(addrs)) {
			t.Errorf("the subnets of %s are %v, want %v", i.Name, got[i.Index], addrs)
		}
	}
}
