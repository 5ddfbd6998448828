package federation_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// enrolBranches enrols branches in a row, and returns their names. Each has one server of the same name.
func enrolBranches(f *lab.Fleet, count int) (names []string) {
	for i := range count {
		name := fmt.Sprint("shop", i+1)
		f.Enrol(name, trust.NewBranch, name)
		names = append(names, name)
	}
	return names
}

// resolveEachOther holds once each of the sites has given a current answer for each other one.
func resolveEachOther(f *lab.Fleet, sites []string) lab.Look {
	var pairs [][2]string
	for _, at := range sites {
		for _, about := range sites {
			pairs = append(pairs, [2]string{at, about})
		}
	}
	return func() error {
		pairs = slices.DeleteFunc(pairs, func(p [2]string) bool {
			return f.Nodes[p[0]].Ask("web.service."+p[1]) == "NOERROR "+f.Nodes[p[1]].IP
		})
		return lab.Unless(len(pairs) == 0, "%d pairs of sites get no answer, such as %v", len(pairs), pairs[:min(len(pairs), 5)])
	}
}

func branchesMeet(t *testing.T, count int, within time.Duration) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("ams", trust.NewDatacenter, "ams")
		sites := append(enrolBranches(f, count), "ams")
		last := time.Now()
		f.Eventually(within, "after the last enrolment", resolveEachOther(f, sites))
		t.Logf("%d branches resolve each other %v after the last enrolment", count, time.Since(last))
	})
}

func TestBranchesMeet(t *testing.T) {
	t.Parallel()
	branchesMeet(t, 20, 5*time.Second)
}

func TestHundredBranchesMeet(t *testing.T) {
	harness.Long(t, "it takes minutes")
	harness.NotInCI(t, "it runs 102 servers")
	branchesMeet(t, 100, time.Minute)
}
