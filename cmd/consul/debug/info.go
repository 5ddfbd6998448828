package debug

import (
	"maps"
	"slices"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

func infoCommand(a *command.App) *command.Command {
	c := a.New("consul info [options]", "Shows statistics of the agent",
		"Prints statistics of the agent: build, services and checks, raft, gossip, runtime.").WithClient(false).WithResult()
	return c.DoWithClient(func(client *api.Client) error {
		self, err := client.Agent().Self()
		if err != nil {
			return command.Failure("Error reading the agent's information: %s", err)
		}
		stats, ok := self["Stats"]
		if !ok {
			return command.Failure("The agent's reply has no Stats, which this command shows; " +
				"is -http-addr the address of a Consul agent?")
		}
		c.Result(stats)
		for _, group := range slices.Sorted(maps.Keys(stats)) {
			values, ok := stats[group].(map[string]any)
			if !ok {
				continue
			}
			c.Say("%s:", group)
			for _, k := range slices.Sorted(maps.Keys(values)) {
				c.Say("\t%s = %v", k, values[k])
			}
		}
		return nil
	})
}
