package state

import (
	"reflect"
	"testing"

	"consul.internal/model/generic"
	"consul.internal/model/history"
	"consul.internal/model/trust"
)

func TestChangeOfAMachineHasItsName(t *testing.T) {
	record := &generic.Object{Kind: trust.KindMachines, Name: "site.key",
		Value: []byte(`{"Name": "app1", "Site": {"Datacenter": "fra"}, "Invitation": "f5cb", "Accessors": {"Agent": "a", "DNS": "d"}}`)}
	want := &history.Machine{Datacenter: "fra", Parts: []string{"a", "d", "f5cb"}}
	if c, _ := describe(record, nil); c.Node != "app1" || !reflect.DeepEqual(c.Machine, want) {
		t.Errorf("the deletion is %+v with %+v, want app1 with %+v", c, c.Machine, want)
	}
}
