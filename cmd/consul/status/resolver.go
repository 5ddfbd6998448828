package status

import (
	"context"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/resolver"
	"consul.internal/httpapi/situation"
	"consul.internal/model/condition"
)

// checkResolver returns what is wrong with this machine's resolver, unless the user asks about another agent or datacenter.
func checkResolver(ctx context.Context, c *command.Command) condition.List {
	if !isAboutThisMachine(c) {
		return nil
	}
	return resolver.ThisMachine(nil).Check(ctx)
}

// addResolver adds the faults of the machine's resolver to a report. The agent cannot see them itself.
func addResolver(r *situation.Report, found condition.List) {
	for _, f := range found.Faults() {
		addDegraded(r, situation.NewFinding(f.Under("resolver"), "This machine does not resolve all names", f.Text))
	}
}
