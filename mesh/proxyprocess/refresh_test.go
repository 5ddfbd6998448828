package proxyprocess

import (
	"testing"

	"consul.internal/model/arrival"
	"consul.internal/model/catalog"
)

func TestProcessConfirmsOnlyWithTheChange(t *testing.T) {
	m := newMachine(t)
	m.startProcess()
	m.until("the first report", func() bool { return len(m.feed.connected()) > 0 })
	m.connect("query")
	confirms := func() bool { return m.feed.Refresh(t.Context(), "dc1", &arrival.Change{Datacenter: "dc1"}) }
	if confirms() {
		t.Error("the proxy confirms a maintenance that it lacks")
	}
	m.change(func() {
		m.instance = &catalog.Instance{Node: m.instance.Node, Service: m.instance.Service, DestinationInMaintenance: true}
	})
	m.until("the confirmation", confirms)
}
