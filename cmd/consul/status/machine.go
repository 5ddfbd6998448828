package status

import (
	"context"
	"os"
	"slices"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/agentunit"
	"consul.internal/cmd/consul/command"
	"consul.internal/httpapi/situation"
)

// isAboutThisMachine returns false if the user asks about another agent or datacenter.
func isAboutThisMachine(c *command.Command) bool {
	return c.Flags.Lookup("http-addr").Value.String() == "" && os.Getenv(api.HTTPAddrEnvName) == "" && c.Query().Datacenter == ""
}

// addUnit adds a fault to a report if the package's agent would not start at boot. The agent cannot see that itself.
func addUnit(ctx context.Context, c *command.Command, r *situation.Report) {
	if !isAboutThisMachine(c) {
		return
	}
	for _, f := range agentunit.CheckBoot(ctx, agentunit.Systemctl, "consul") {
		addDegraded(r, situation.NewFinding(f.Problem, "This agent would not start again", f.Text))
	}
}

// addDegraded adds a finding after the findings whose state is down.
func addDegraded(r *situation.Report, found situation.Finding) {
	afterDown := len(slices.DeleteFunc(slices.Clone(r.Findings), func(f situation.Finding) bool { return f.State != situation.Down }))
	r.Findings = slices.Insert(r.Findings, afterDown, found)
	if r.State != situation.Down {
		r.State = situation.Degraded
	}
}
