package condition

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"consul.internal/internal/shell"
)

var write = flag.Bool("write", false, "write docs/reference/problems.md")

// TestReference checks that the generated page of all problems matches the code.
func TestReference(t *testing.T) {
	const path = "../../docs/reference/problems.md"
	page := "# All problems\n\nWritten by `make docs`. " +
		"With `-format=json`, [`consul status` and `consul doctor`](diagnostics.md) give each finding one of these codes.\n" +
		"A finding can be more or less severe than usual, and can have more exact steps. Words in capitals stand for its names.\n" +
		"A step after \"only if\" cannot be undone.\n"
	markdown := func(r Remedy) string {
		r.text = strings.ReplaceAll(r.text, `"%s"`, "%s")
		return strings.ReplaceAll(r.join(r.fill, r.Commands(), func(c shell.Command) string { return "`" + c.String() + "`" }), "|", `\|`)
	}
	for _, g := range Groups() {
		page += "\n## " + g.Title + "\n\n| Code | Usual severity | Meaning | Remedy |\n|---|---|---|---|\n"
		for _, p := range g.Problems {
			meaning, remedy := p.Meaning, markdown(p.Remedy)
			if len(p.Follows) > 0 {
				meaning += " It can follow from " + strings.ReplaceAll(strings.Trim(fmt.Sprintf("%#q", p.Follows), "[]"), " ", ", ") + "."
			}
			if p.OnlyIf != "" {
				remedy += "; **only if** " + p.OnlyIf + ", " + markdown(p.Final)
			}
			page += fmt.Sprintf("| `%s` | %s | %s | %s |\n", p.Code, []string{"", "note", "unknown", "degraded", "down"}[p.Severity], meaning, remedy)
		}
	}
	if *write {
		if err := os.WriteFile(path, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if have, err := os.ReadFile(path); string(have) != page {
		t.Errorf("%s does not match the code: run make docs (%v)", path, err)
	}
}

func TestDeclarations(t *testing.T) {
	final := regexp.MustCompile(`consul (revoke|force-leave|federation (forget|accept|promote)|operator raft (recover|remove-peer))`)
	seen := map[Code]bool{}
	for _, p := range All() {
		if seen[p.Code] || p.Topic == "" || p.Meaning == "" || p.Severity == OK || p.Remedy.text == "" || (p.OnlyIf == "") != (p.Final.text == "") {
			t.Errorf("%s is declared twice, or lacks a field", p.Code)
		}
		seen[p.Code] = true
		for _, r := range []Remedy{p.Remedy, p.Final} {
			if strings.Count(r.text, "%s") != len(r.commands) {
				t.Errorf("%s: %q has %d commands", p.Code, r.text, len(r.commands))
			}
		}
		if command := final.FindString(p.Remedy.String()); command != "" {
			t.Errorf("%s: %q cannot be undone, so it belongs in Final", p.Code, command)
		}
		checkCauses(t, p, nil)
	}
}

// checkCauses fails for an unknown cause, and for a cycle, whose problems would all be hidden.
func checkCauses(t *testing.T, p Problem, effects []Code) {
	if p.Code == "" || slices.Contains(effects, p.Code) {
		t.Fatalf("the causes %v lead to an unknown code, or form a cycle", effects)
	}
	for _, cause := range p.Follows {
		checkCauses(t, Lookup(cause, Problem{}), append(slices.Clip(effects), p.Code))
	}
}

func TestValuesStayWords(t *testing.T) {
	for _, tt := range []struct{ datacenter, name, want string }{
		{"", "db", "consul status db"},
		{"a b", "$(id)", "consul status -datacenter='a b' '$(id)'"},
		{"{NAME}", "-watch", "consul status -datacenter='{NAME}' -- -watch"},
		{"", "-datacenter=", "consul status -- -datacenter=''"},
		{"", "%s", "consul status %s"},
	} {
		if got := CheckFails.With(tt.datacenter, tt.name).Next(); got != tt.want {
			t.Errorf("With(%q, %q) prints %s, want %s", tt.datacenter, tt.name, got, tt.want)
		}
	}
}

func TestCauseOf(t *testing.T) {
	disk := func(server string) Condition { return Condition{Problem: ServerDiskFails.About(server)} }
	for name, tt := range map[string]struct {
		found  List
		effect Problem
		want   Code
	}{
		"the same server":    {List{disk("a")}, ServerDown.About("a"), ServerDiskFails.Code},
		"another server":     {List{disk("a")}, ServerDown.About("b"), ""},
		"one of two":         {List{disk("a")}, ServerDown.About("a", "b"), ""},
		"both":               {List{disk("a"), disk("b")}, ServerDown.About("a", "b"), ServerDiskFails.Code},
		"no subject":         {List{disk("a")}, NoElection, ServerDiskFails.Code},
		"an unrelated fault": {List{disk("a")}, CheckFails, ""},
		"mere advice":        {List{{Problem: DiskFull.As(Advice)}}, NoElection, ""},
	} {
		if got := tt.found.CauseOf(tt.effect); got != tt.want {
			t.Errorf("%s: CauseOf(%s) = %q, want %q", name, tt.effect.Code, got, tt.want)
		}
	}
}

func TestTwoClustersOffersEachWayOut(t *testing.T) {
	for _, want := range []string{"keep one", "keep both"} {
		if got := TwoClusters.Next(); !strings.Contains(got, want) {
			t.Errorf("the remedy is %q, want it to contain %q", got, want)
		}
	}
}
