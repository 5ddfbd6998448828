package lookups

import (
	"cmp"
	"slices"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/lookups"
)

// namesPerRequest keeps the longest names within the agent's limit for headers.
const namesPerRequest = 200

// Flag is -lookups. A nil *Flag is never set.
type Flag struct {
	c      *command.Command
	wanted bool
}

// NewFlag registers -lookups, for a command that has -dry-run.
func NewFlag(c *command.Command) *Flag {
	f := &Flag{c: c}
	c.Flags.BoolVar(&f.wanted, "lookups", false,
		"With -dry-run, ask all agents who has looked up the affected names in the last 30 days. It needs operator:write.")
	c.Requires("lookups", "dry-run")
	return f
}

// Ask returns a report with an element for each of the first lookups.MaxNames names, or nil. A failure is only a warning, because the
// dry run keeps its exit code. datacenter is empty for a change that applies everywhere.
func (f *Flag) Ask(datacenter string, names []string) (all *lookups.Report) {
	if f == nil || !f.wanted {
		return nil
	}
	if len(names) == 0 {
		f.c.Fail("Warning: -lookups has no effect, because this dry run lists no name")
		return nil
	}
	if more := len(names) - lookups.MaxNames; more > 0 {
		f.c.Fail("Warning: the lookups of the last %d names are unknown, because the list is limited", more)
	}
	all, err := f.askAll(datacenter, names[:min(len(names), lookups.MaxNames)])
	if err != nil {
		f.c.Fail("Warning: the lookups of these names are unknown: %s", err)
	}
	return all
}

func (f *Flag) askAll(datacenter string, names []string) (all *lookups.Report, err error) {
	client, err := f.c.Open()
	if err != nil {
		return nil, err
	}
	for some := range slices.Chunk(names, namesPerRequest) {
		r, err := ask(client.Raw(), lookups.Request{Names: some, Brief: true, In: datacenter, Since: lookups.DefaultSince})
		if err != nil {
			return nil, err
		}
		if all != nil {
			all.Unknown = slices.DeleteFunc(all.Unknown, func(g lookups.Gap) bool {
				return slices.ContainsFunc(r.Unknown, func(o lookups.Gap) bool { return o.Cause == g.Cause && o.Subject() == g.Subject() })
			})
			r.Names, r.Unknown = append(all.Names, r.Names...), append(all.Unknown, r.Unknown...)
			r.Complete, r.Listed = all.Complete && r.Complete, cmp.Or(r.Listed, all.Listed)
		}
		all = r
	}
	return all, nil
}

// Show asks, and prints a line for each name.
func (f *Flag) Show(datacenter string, names []string) {
	r := f.Ask(datacenter, names)
	for i := 0; r != nil && i < len(r.Names); i++ {
		f.c.Say("%s\n  asked: %s", r.Names[i].Name, r.Line(r.Names[i]))
	}
	f.End(r)
}

// End prints what a report does not know. r may be nil.
func (f *Flag) End(r *lookups.Report) {
	if r != nil {
		showLimits(f.c, r)
	}
}
