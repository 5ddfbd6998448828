package doctor

import (
	"cmp"
	"strings"

	"consul.internal/cmd/consul/command"
	"consul.internal/httpapi/situation"
	"consul.internal/model/condition"
)

// Level is doctor's word for a severity.
type Level string

const (
	OK     Level = "ok"
	Advice Level = "advice" // works, but could be safer or faster
	Fault  Level = "fault"  // does not work, or will soon stop working
)

// Finding is the form of a condition in the JSON output.
type Finding struct {
	Check  string // what was checked
	Level  Level
	Text   string         // what the check found
	Remedy string         `json:",omitempty"` // what to do; empty for OK
	Code   condition.Code `json:",omitempty"`
	Cause  condition.Code `json:",omitempty"` // of another finding that explains this one
}

func findings(all condition.List) (out []Finding) {
	for _, c := range all {
		level := Advice
		if c.Severity.IsFault() {
			level = Fault
		} else if c.Severity == condition.OK {
			level = OK
		}
		f := Finding{c.Topic, level, c.Text, c.Next(), c.Code, all.CauseOf(c.Problem)}
		if f.Cause != "" {
			f.Remedy = situation.RepairFirst(f.Cause)
		}
		out = append(out, f)
	}
	return out
}

// report prints the findings. The exit code is 1 if any finding is a fault.
func report(c *command.Command, all condition.List, format string) error {
	exit := command.Exit(min(len(all.Faults()), 1))
	if format == "json" {
		return cmp.Or(c.JSON(findings(all), "    "), exit)
	}
	below := func(text string) command.Lines { return command.Lines(strings.ReplaceAll(text, "\n", "\n           ")) }
	count := map[Level]int{}
	hidden := 0
	for _, f := range findings(all) {
		if f.Cause != "" {
			hidden++
			continue
		}
		count[f.Level]++
		c.Say("%-6s  %s: %s", f.Level, f.Check, below(f.Text))
		if f.Remedy != "" {
			c.Say("        -> %s", below(c.AsTyped(f.Remedy)))
		}
	}
	if hidden > 0 {
		c.Say("%s", condition.Footnote(hidden))
	}
	noun := "faults"
	if count[Fault] == 1 {
		noun = "fault"
	}
	c.Say("%d ok, %d advice, %d %s", count[OK], count[Advice], count[Fault], noun)
	return exit
}
