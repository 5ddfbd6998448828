package judge

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"consul.internal/test/judge/model"
	"go.uber.org/zap/zapcore"
)

// The rare branches that a long run must reach.
const (
	rareRepair   = "a server has repaired its damaged data"
	rareRefused  = "a promotion was refused"
	rareRepeated = "an interrupted enrolment was repeated"
	rareGaveWay  = "a server has dropped a second history"
	rareRaceLost = "a machine has lost the race for an invitation"
)

// Counts says what runs have covered.
type Counts struct {
	Seeds    int
	Time     time.Duration      // fake time
	Steps    map[string]int     // those of the plans that have done something, by kind
	Faults   map[string]int     // those that have taken effect
	Commands map[string]int     // by name and outcome
	Writes   map[string]int     // acknowledged, by kind of object
	Rare     map[string]int     // branches
	Outside  map[string]int     // answers for public and private names
	Forms    map[string]int     // answers by form of name
	Rules    map[model.Rule]int // answers of which a rule demanded something
	// Exempted counts the answers and checks that have used an exemption.
	Exempted map[model.Exemption]int
	// ExemptedRuns counts the runs that have used it.
	ExemptedRuns map[model.Exemption]int
	Lossy        Rates
}

func (w *world) count(table *map[string]int, key string) {
	w.counting.Lock()
	defer w.counting.Unlock()
	*table = sum(*table, map[string]int{key: 1})
}

// countJudged counts a demand of a promise that package model does not judge.
func (w *world) countJudged(p Promise) {
	w.counting.Lock()
	defer w.counting.Unlock()
	w.counts.Rules = sum(w.counts.Rules, map[model.Rule]int{model.Rule(p): 1})
}

// unjudged returns those of some promises that have demanded nothing.
func (c Counts) unjudged(promises []Promise) []Promise {
	return slices.DeleteFunc(slices.Clone(promises), func(p Promise) bool { return c.Rules[model.Rule(p)] > 0 })
}

// exempt counts a use of an exemption if its condition holds, and returns the condition.
func (w *world) exempt(e model.Exemption, condition bool) bool {
	if condition {
		w.counting.Lock()
		defer w.counting.Unlock()
		w.counts.Exempted = sum(w.counts.Exempted, map[model.Exemption]int{e: 1})
	}
	return condition
}

// countRare counts the branches that only the agents' logs show.
func (w *world) countRare(e zapcore.Entry) error {
	if strings.HasPrefix(e.Message, "the raft data of this server are damaged") {
		w.count(&w.counts.Rare, rareRepair)
	}
	return nil
}

// Add adds the counts of another run.
func (c *Counts) Add(o Counts) {
	c.Seeds += o.Seeds
	c.Time += o.Time
	c.Lossy.add(o.Lossy)
	c.ExemptedRuns = sum(c.ExemptedRuns, o.ExemptedRuns)
	c.Steps, c.Faults, c.Commands = sum(c.Steps, o.Steps), sum(c.Faults, o.Faults), sum(c.Commands, o.Commands)
	c.Outside, c.Exempted = sum(c.Outside, o.Outside), sum(c.Exempted, o.Exempted)
	c.Writes, c.Rare, c.Forms, c.Rules = sum(c.Writes, o.Writes), sum(c.Rare, o.Rare), sum(c.Forms, o.Forms), sum(c.Rules, o.Rules)
}

// Unreached lists the kinds of steps and objects, the rules and the rare branches that the runs have never reached.
func (c Counts) Unreached() (missing []string) {
	want := func(name string, n int) {
		if n == 0 {
			missing = append(missing, name)
		}
	}
	for _, k := range allKinds() {
		want(k.name, c.Steps[k.name])
	}
	for name := range c.Commands {
		if name, failed := strings.CutSuffix(name, ", failed"); failed {
			want("a success of "+name, c.Commands[name])
		}
	}
	want("a "+lockWrite, c.Writes[lockWrite])
	for _, k := range allObjectKinds() {
		want("a write of the kind "+k.name, c.Writes[k.name])
	}
	for _, rule := range model.Rules() {
		want(string(rule), c.Rules[rule])
	}
	for _, e := range []model.Exemption{model.Undone, model.PartlyUndone, model.LostWrite, model.SavedWrite} {
		want(string(e), c.Exempted[e])
	}
	for _, branch := range []string{rareRepair, rareRefused, rareRepeated, rareRaceLost, rareGaveWay, rareSwapLost, rareDeletion} {
		want(branch, c.Rare[branch])
	}
	return missing
}

func (c Counts) String() string {
	return fmt.Sprintf("%d seeds, %v of fake time\n", c.Seeds, c.Time.Round(time.Second)) +
		table("faults", c.Faults) + table("commands", c.Commands) + table("acknowledged writes", c.Writes) + table("rare branches", c.Rare) +
		table("answers of other name servers", c.Outside) + table("answers", c.Forms) + table("demands on answers", c.Rules) +
		table("uses of exemptions", c.allExemptions()) + c.Exemptions()
}

// Exemptions returns a table of the used exemptions, with the number of runs for each.
func (c Counts) Exemptions() string {
	return table("exemptions, counted once in each run", c.ExemptedRuns)
}

// allExemptions returns Exempted with the exemptions that were never used.
func (c Counts) allExemptions() map[model.Exemption]int {
	all := map[model.Exemption]int{}
	for _, e := range model.Exemptions() {
		all[e.Name] = c.Exempted[e.Name]
	}
	return all
}

func table[K ~string](title string, counts map[K]int) string {
	var lines strings.Builder
	total := 0
	for _, k := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(&lines, "%9d  %s\n", counts[k], k)
		total += counts[k]
	}
	return fmt.Sprintf("%d %s:\n%s", total, title, &lines)
}

func sum[K comparable](to, more map[K]int) map[K]int {
	if to == nil {
		to = map[K]int{}
	}
	for k, n := range more {
		to[k] += n
	}
	return to
}

func forms(answers []model.Answer) map[string]int {
	counts := map[string]int{}
	for _, a := range answers {
		counts[a.Name.Form]++
	}
	return counts
}
