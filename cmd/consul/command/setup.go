package command

import (
	"github.com/hashicorp/consul/api"

	"consul.internal/model/condition"
)

// ReadSetup returns what the agent and its servers have found wrong with their set-up. The result is empty if the agent cannot be
// asked.
func ReadSetup(client *api.Client, q *api.QueryOptions) (s condition.Setup, ok bool) {
	_, err := client.Raw().Query("/v1/agent/setup", &s, q)
	return s, err == nil
}

// SayConditions prints each condition in one line, and its remedy in the next.
func (c *Command) SayConditions(all condition.List) {
	for _, found := range all {
		if found.Severity.IsFault() {
			c.Say("%s", found.Text)
		} else {
			c.Say("note: %s", found.Text)
		}
		c.Say("  -> %s", c.AsTyped(found.Next()))
	}
}
