package explain

import (
	"cmp"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/dnszone"
)

// printSteps prints a table that shows where each name in a CNAME chain was answered. It prints nothing for a single name that the
// agent answered from its own data.
func printSteps(c *command.Command, steps []dnszone.ChainStep) {
	if len(steps) == 0 || (len(steps) == 1 && !steps[0].Asked()) {
		return
	}
	c.Say("")
	table := [][]string{{"Name", "Type", "Answered by", "Server", "Cache", "Status"}}
	for _, s := range steps {
		table = append(table, []string{s.Name, s.Type, s.Who(), cmp.Or(s.Server, "-"), cmp.Or(s.CacheText(), "-"), s.Status})
	}
	c.Table(table)
	for _, s := range steps {
		if s.Error != "" {
			c.Say("\nNo answer for %s: %s", s.Name, s.Error)
		}
	}
}
