package state

import (
	"slices"
	"testing"

	"consul.internal/model/catalog"
)

func TestInstancesWithHostNames(t *testing.T) {
	f := newFixture(t)
	expect := func(after string, want ...string) {
		t.Helper()
		var got []string
		for i := range f.InstancesWithHostNames() {
			got = append(got, i.Node.Name+"/"+i.Service.ID)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("after %s, InstancesWithHostNames = %q, want %q", after, got, want)
		}
	}
	plain, named, tagged := reg("a", "plain"), reg("a", "named"), reg("b", "tagged")
	named.Service.Address = "db.example"
	tagged.Service.TaggedAddresses = map[string]catalog.ServiceAddress{"wan": {Address: "db.example"}}
	for _, r := range []*catalog.Registration{plain, named, tagged, reg("b", "plain")} {
		f.register(r)
	}
	expect("the registrations", "a/named", "b/tagged")
	plain.Node.TaggedAddresses = map[string]string{"wan": "a.example"}
	f.register(plain)
	expect("a host name for a node", "a/named", "a/plain", "b/tagged")
	f.register(reg("a", "named"))
	expect("IP addresses for the node and its service", "b/tagged")
	f.deregister("b", "", "")
	expect("the removal of a node")
}

func TestMemberChecks(t *testing.T) {
	f := newFixture(t)
	for _, name := range []string{"b", "a", "gone"} {
		f.register(reg(name, "", &catalog.Check{CheckID: catalog.SerfHealth}, &catalog.Check{CheckID: "disk"}))
	}
	f.register(reg("external", "", &catalog.Check{CheckID: "disk"}))
	f.deregister("gone", "", catalog.SerfHealth)
	var got []string
	_, checks := f.MemberChecks(nil)
	for _, c := range checks {
		got = append(got, c.Node+"/"+c.CheckID)
	}
	if want := []string{"a/serfHealth", "b/serfHealth"}; !slices.Equal(got, want) {
		t.Errorf("MemberChecks = %q, want %q", got, want)
	}
}
