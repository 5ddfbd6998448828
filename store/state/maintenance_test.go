package state

import (
	"strings"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/steer"
)

func TestSidecarIsInMaintenanceWithItsService(t *testing.T) {
	f := newFixture(t)
	sidecar := reg("n1", "web-proxy", &catalog.Check{CheckID: "alias", ServiceID: "web-proxy", Status: catalog.Critical})
	sidecar.Service.Proxy = catalog.Proxy{DestinationServiceName: "web", DestinationServiceID: "web"}
	maintain := func(node, service string) func(*Txn) error {
		check := &catalog.Check{CheckID: catalog.ServiceMaintenancePrefix + service, ServiceID: service}
		return func(tx *Txn) error { return tx.EnsureRegistration(reg(node, service, check)) }
	}
	var before uint64
	was := steer.Healthy
	for _, step := range []struct {
		name string
		do   func(*Txn) error
		want steer.Health
	}{
		{"registered", func(tx *Txn) error { return tx.EnsureRegistration(sidecar) }, steer.Failing},
		{"another service", maintain("n1", "db"), steer.Failing},
		{"another node", maintain("n2", "web"), steer.Failing},
		{"enabled", maintain("n1", "web"), steer.InMaintenance},
		{"disabled", func(tx *Txn) error { tx.DeleteCheck("n1", catalog.ServiceMaintenancePrefix+"web"); return nil }, steer.Failing},
		{"enabled again", maintain("n1", "web"), steer.InMaintenance},
		{"service removed", func(tx *Txn) error { tx.DeleteService("n1", "web"); return nil }, steer.Failing},
	} {
		if _, err := f.do(step.do); err != nil {
			t.Fatal(err)
		}
		last := func(changes []changefeed.Change, i *catalog.Instance) *catalog.Instance {
			for _, c := range changes {
				if c.Op == changefeed.InstanceSet && c.Instance.Service.Name == "web-proxy" {
					i = c.Instance
				}
			}
			return i
		}
		var fed *catalog.Instance
		for _, b := range f.batches {
			fed = last(b.Changes, fed)
		}
		index, list := f.ServiceInstances(nil, "web", true)
		for how, i := range map[string]*catalog.Instance{"a read": list[0], "the feed": fed, "a reset": last(f.AllChanges(), nil)} {
			if got := steer.HealthOf(i, false); got != step.want {
				t.Errorf("%s: %s has the health %d, want %d", step.name, how, got, step.want)
			}
		}
		if step.want != was && index <= before {
			t.Errorf("%s: the index has stayed at %d", step.name, index)
		}
		if text := asJSON(t, list); strings.Contains(text, "InMaintenance") {
			t.Errorf("%s: the flag is in %s", step.name, text)
		}
		before, was = index, step.want
	}
}
