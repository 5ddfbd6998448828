package agent

import (
	"testing"

	"consul.internal/model/catalog"
)

func TestServicesFollowAnyFailingCheckOfTheNode(t *testing.T) {
	check := func(status catalog.Status) *job { return &job{checks: []*catalog.Check{{Status: status}}} }
	for first, want := range map[catalog.Status]int{catalog.Critical: 2, catalog.Passing: 1} {
		if got := batches([]*job{check(first), check(catalog.Passing), {service: new(catalog.Service)}}); len(got) != want {
			t.Errorf("a service after a %s and a passing check of the node takes %d calls, want %d", first, len(got), want)
		}
	}
}
