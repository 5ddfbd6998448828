package judge

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
)

func TestPlansAreData(t *testing.T) {
	drawn := map[string]bool{}
	for seed := range uint64(200) {
		p, file := Draw(seed, 10), filepath.Join(t.TempDir(), "plan.json")
		if err := os.WriteFile(file, []byte(p.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		if read, err := ReadPlan(file); err != nil || !reflect.DeepEqual(read, Draw(seed, 10)) {
			t.Fatalf("seed %d has the plan %s, which is read as %s: %v", seed, p, read, err)
		}
		for _, r := range p.Rounds {
			for _, s := range r.Steps {
				drawn[s.Kind] = true
			}
		}
	}
	for _, k := range kinds() {
		if !drawn[k.name] {
			t.Errorf("no seed has the step %q", k.name)
		}
	}
}

func TestShrinkKeepsWhatFails(t *testing.T) {
	p := Draw(3, 10)
	p.Rounds[2].Steps = append(p.Rounds[2].Steps, Step{Kind: "first"})
	p.Rounds[7].Steps = []Step{{Kind: "other", After: 5}, {Kind: "second", After: 7}, {Kind: "other"}}
	has := func(p Plan, kind string) bool {
		return slices.ContainsFunc(p.Rounds, func(r Round) bool {
			return slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Kind == kind })
		})
	}
	got := Shrink(p, func(p Plan) bool { return has(p, "first") && has(p, "second") })
	if len(got.Rounds) != 2 || len(got.Rounds[0].Steps) != 1 || !slices.Equal(got.Rounds[1].Steps, []Step{{Kind: "second", After: 12}}) {
		t.Errorf("the shrunk plan is %s", got)
	}
}
