package judge

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"consul.internal/test/judge/model"
)

func TestPlansAreData(t *testing.T) {
	drawn := map[string]bool{}
	for seed := range uint64(300) {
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
	for _, k := range allKinds() {
		if !drawn[k.name] {
			t.Errorf("no seed has the step %q", k.name)
		}
	}
}

// TestLongRunsHaveEveryStep draws as many seeds as two hours of "make simulate" run. Add a step that it misses to seldomKinds.
func TestLongRunsHaveEveryStep(t *testing.T) {
	const seeds = 240
	for _, first := range []uint64{1, 1240000, 1251000, 1252000} {
		drawn := map[string]bool{}
		for seed := first; seed < first+seeds; seed++ {
			p := DrawMixed(seed, 10)
			if err := p.check(); err != nil {
				t.Fatalf("%v: %s", err, p)
			}
			for _, r := range p.Rounds {
				for _, s := range r.Steps {
					drawn[s.Kind] = true
				}
			}
		}
		for _, k := range allKinds() {
			if !drawn[k.name] {
				t.Errorf("none of %d seeds from %d on has the step %q", seeds, first, k.name)
			}
		}
	}
}

func TestMostPlansAreEnrolled(t *testing.T) {
	const seeds = 300
	enrolled := 0
	for seed := range uint64(seeds) {
		if Draw(seed, 1).Layout.Enrolled {
			enrolled++
		}
	}
	if 3*enrolled < 2*seeds {
		t.Errorf("%d of %d seeds are enrolled, want at least two thirds", enrolled, seeds)
	}
}

func TestShrinkKeepsWhatFails(t *testing.T) {
	p := Draw(3, 10)
	p.Rounds[2].Steps = []Step{{Kind: "flush"}, {Kind: "reload", Seed: 1}, {Kind: "flush"}}
	p.Rounds[7].Steps = []Step{{Kind: "flush", After: 5}, {Kind: "reload", Seed: 2, After: 7}, {Kind: "flush"}}
	round := func(p Plan, seed uint32) int {
		return slices.IndexFunc(p.Rounds, func(r Round) bool {
			return slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Seed == seed })
		})
	}
	p.Rounds = p.Rounds[:8]
	got := Shrink(p, func(p Plan) (Plan, bool) { return p, round(p, 1) >= 0 && round(p, 2) >= 0 })
	if got.Steps() != 2 || !slices.Equal(got.Rounds[1].Steps, []Step{{Kind: "reload", Seed: 2, After: 12}}) {
		t.Errorf("the shrunk plan is %s", got)
	}
}

func TestShortPlansReachRareEvents(t *testing.T) {
	reached := map[string]bool{}
	for seed := range uint64(500) {
		p := DrawShort(seed)
		if err := p.check(); err != nil || len(p.Rounds) > 4 {
			t.Fatalf("%v: %s", err, p)
		}
		for _, round := range p.Rounds {
			for _, s := range round.Steps {
				reached[s.Kind] = true
			}
		}
	}
	for _, name := range append(rareKinds(), "rolling reboots", "each server isolated", "gossip blocked", "power cut") {
		if !reached[name] {
			t.Errorf("no short plan has %q", name)
		}
	}
}

func TestWrongPlansAreRefused(t *testing.T) {
	for want, spoil := range map[string]func(*Plan){
		"needs 1 or 3":         func(p *Plan) { p.Layout.Servers = []int{1, 2} },
		"1 to 4 datacenters":   func(p *Plan) { p.Layout.Servers = []int{1, 1, 1, 1, 1} },
		"need numbers":         func(p *Plan) { p.Layout.Hub = 2 },
		"needs TLS":            func(p *Plan) { p.Layout.Linked = []model.Datacenter{1} },
		"Steered needs":        func(p *Plan) { p.Layout.Steered = true },
		"Enrolled needs":       func(p *Plan) { p.Layout.Enrolled = true },
		"in Far or Narrow":     func(p *Plan) { p.Layout.Far = []model.Datacenter{0, 1} },
		"no Rounds":            func(p *Plan) { p.Rounds = nil },
		"a Focus from 0 to 1":  func(p *Plan) { p.Rounds[0].Focus = -1 },
		`unknown step "relod"`: func(p *Plan) { p.Rounds[0].Steps[0].Kind = "relod" },
		"does not fit":         func(p *Plan) { p.Rounds[0].Steps[0].Kind = "transfer-leader" },
		"negative time":        func(p *Plan) { p.Rounds[0].Steps[0].Lasts = -1 },
		"or one above":         func(p *Plan) { p.Rounds[0].Steps[0].After = 1 << 30 },
		"only a fault":         func(p *Plan) { p.Rounds[0].Steps[0].Lasts = 1 },
		"a round to itself":    func(p *Plan) { p.Rounds[0].Steps = append(p.Rounds[0].Steps, Step{Kind: "handover"}) },
	} {
		p := Plan{Layout: Layout{Servers: []int{1, 1}}, Rounds: []Round{{Steps: []Step{{Kind: "reload"}}}}}
		spoil(&p)
		if err := p.check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
}

func TestPlanFileHasOnePlan(t *testing.T) {
	for want, text := range map[string]string{"is empty": "", "text after the plan": Draw(1, 1).String() + `,{"Steps":[]}]}`} {
		file := filepath.Join(t.TempDir(), "plan.json")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadPlan(file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
}
