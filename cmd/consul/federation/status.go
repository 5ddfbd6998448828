package federation

import (
	"cmp"
	"strconv"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

func federationStatusCommand(a *command.App) *command.Command {
	c := a.New("consul federation status [options]", "Shows the status of followed Consul datacenters",
		`Shows each datacenter of the servers' federation block as the leader sees it: the
address in use, the nodes, services and instances that are read from it, the instances
that are published to it, and any problems.
Exit code 0: all are current; 1: an error; 2: one is stale or has problems.`).WithClient(true)
	return c.DoWithClient(func(client *api.Client) int {
		var all []struct {
			Datacenter, Address                   string
			Stale, PublishedUnknown               bool
			Nodes, Services, Instances, Published int
			Problems, Notes                       []string
		}
		if _, err := client.Raw().Query("/v1/operator/federation", &all, c.Query()); err != nil {
			c.Fail("Error reading the followed datacenters: %s", err)
			return 1
		}
		if len(all) == 0 {
			c.Say("No datacenter of Consul is followed.")
			return 0
		}
		code := 0
		rows := [][]string{{"Datacenter", "Address", "State", "Nodes", "Services", "Instances", "Published"}}
		for _, f := range all {
			state := "current"
			if f.Stale {
				state, code = "stale", 2
			}
			published := strconv.Itoa(f.Published)
			if f.PublishedUnknown {
				published = "?"
			}
			rows = append(rows,
				[]string{f.Datacenter, cmp.Or(f.Address, "-"), state, strconv.Itoa(f.Nodes),
					strconv.Itoa(f.Services), strconv.Itoa(f.Instances), published})
		}
		c.Table(rows)
		for _, f := range all {
			for _, note := range f.Notes {
				c.Say("%s: note: %s", f.Datacenter, note)
			}
			for _, problem := range f.Problems {
				c.Say("%s: %s", f.Datacenter, problem)
				code = 2
			}
		}
		return code
	})
}
