package pools

import (
	"testing"

	"consul.internal/gossip"
	"consul.internal/model/catalog"
)

func TestFindUnsupported(t *testing.T) {
	member := func(name, dc, role, release string) catalog.Member {
		tags := map[string]string{"dc": dc, "role": role, "build": "1.21.0+" + release}
		return catalog.Member{Name: name, Status: int(gossip.StatusAlive), Tags: tags}
	}
	found := findUnsupported(
		[]catalog.Member{member("Four", "dc1", "node", "0.4.0"), member("five", "dc1", "node", "0.5.0")},
		[]catalog.Member{
			member("a.dc1", "dc1", gossip.RoleServer, "0.7.0"), member("a.dc2", "dc2", gossip.RoleServer, "0.4.0"),
			member("b.dc2", "dc2", gossip.RoleServer, "0.4.0"), member("b.dc3", "dc3", gossip.RoleServer, "0.5.0"),
		})
	for who, want := range map[subscriber]bool{
		{"four", false}: true, {"four", true}: false, {"five", false}: false, {"a", true}: true, {"b", true}: false,
	} {
		if found[who] != want {
			t.Errorf("%+v is unsupported: got %t, want %t", who, found[who], want)
		}
	}
}
