package drainops_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/preview"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

// TestDrainCostsWhatItTouches counts the allocations of a drain's previews, start and end in two catalogs of different sizes.
func TestDrainCostsWhatItTouches(t *testing.T) {
	s, _ := servertest.Open(t, true, time.Second)
	const perNode = 5
	grow := func(from, to int) {
		for n := from; n < to; n++ {
			node := &catalog.Node{Name: fmt.Sprint("n", n), Address: "10.0.0.1", Meta: map[string]string{"rack": fmt.Sprint(n)}}
			for k := range perNode {
				service := &catalog.Service{Name: fmt.Sprintf("s%d-%d", n, k)}
				servertest.Do(t, s, rpc.CatalogRegister, &rpc.RegisterRequest{Registration: catalog.Registration{Node: node, Service: service}})
			}
		}
	}
	orders := []catalog.DrainOrder{
		{Node: "n1"}, {NodeMeta: map[string]string{"rack": "1"}}, {WholeDatacenter: true, Service: "S1-1"}, {Node: "misspelled"},
	}
	allocations := func(order catalog.DrainOrder) float64 {
		order.For = time.Hour
		return testing.AllocsPerRun(5, func() {
			servertest.Do(t, s, rpc.DrainPreview, &rpc.DrainRequest{Order: order})
			d := servertest.Do(t, s, rpc.DrainStart, &rpc.DrainRequest{Order: order}).Drain
			servertest.Do(t, s, rpc.ChangePreview, &rpc.PreviewRequest{Change: preview.Change{EndDrain: d.ID}})
			servertest.Do(t, s, rpc.DrainCancel, &rpc.DrainCancelRequest{ID: d.ID})
		})
	}
	grow(0, 10)
	var small []float64
	for _, order := range orders {
		small = append(small, allocations(order))
	}
	grow(10, 100)
	for i, order := range orders {
		if large := allocations(order); large > 1.25*small[i] {
			t.Errorf("the drain %+v takes %.0f allocations among 50 services and %.0f among 500, want about the same", order, small[i], large)
		}
	}
}
