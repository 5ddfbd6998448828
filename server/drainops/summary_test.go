package drainops_test

import (
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

func TestSummaryCountsWhatIsDrained(t *testing.T) {
	s, _ := servertest.Open(t, true, 20*time.Second)
	servertest.PlaceInZones(t, s, "web", "a", "b", "c")
	servertest.PlaceInZones(t, s, "db", "a")
	for _, order := range []catalog.DrainOrder{{Zone: "b", For: time.Hour}, {Zone: "a", Service: "web", For: time.Hour}} {
		servertest.Do(t, s, rpc.DrainStart, &rpc.DrainRequest{Order: order})
	}
	got := map[string]int{}
	for _, list := range []string{summary.Services, summary.Nodes} {
		for _, row := range servertest.Do(t, s, rpc.CatalogSummary, &rpc.SummaryRequest{Query: summary.Query{List: list, Size: 9}}).Result.Rows {
			got[row.Name] = row.Drained
		}
	}
	if got["web"] != 2 || got["db"] != 0 || got["node-a"] != 0 || got["node-b"] != 1 {
		t.Errorf("drained are %v", got)
	}
}
