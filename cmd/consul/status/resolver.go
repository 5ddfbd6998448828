package status

import (
	"context"
	"os"
	"slices"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/resolver"
	"consul.internal/httpapi/situation"
)

// checkResolver returns what is wrong with this machine's resolver, unless the user asks about another agent or datacenter.
func checkResolver(ctx context.Context, c *command.Command) []resolver.Finding {
	if c.Flags.Lookup("http-addr").Value.String() != "" || os.Getenv(api.HTTPAddrEnvName) != "" || c.Query().Datacenter != "" {
		return nil
	}
	return resolver.ThisMachine(nil).Check(ctx)
}

// addResolver adds the faults of the machine's resolver to a report. The agent cannot see them itself.
func addResolver(r *situation.Report, found []resolver.Finding) {
	for _, f := range found {
		if !f.Fault {
			continue
		}
		afterDown := len(slices.DeleteFunc(slices.Clone(r.Findings), func(f situation.Finding) bool { return f.State != situation.Down }))
		r.Findings = slices.Insert(r.Findings, afterDown, situation.Finding{
			State: situation.Degraded, Topic: "resolver", Subject: "resolver", Title: "This machine does not resolve all names",
			Text: f.Text, Next: f.Remedy,
		})
		if r.State != situation.Down {
			r.State = situation.Degraded
		}
	}
}
