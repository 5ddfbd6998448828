package federation

import (
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/condition"
)

func federationStatusCommand(a *command.App) *command.Command {
	c := a.New("consul federation status [options]", "Shows the state of all datacenters",
		`Shows a line for each datacenter as one server sees it: its state, its role, the path
to it, the round trip, the age of its names, and how far its replication lags. The
problems that the servers of this datacenter have found follow, such as links that
are down or a failing join. This part needs no leader.

The datacenters of Consul that the servers follow come first, as the leader sees them:
the address in use, the nodes, services and instances that are read, the instances
that are published, and any problems.
Exit code 0: all are current; 1: an error; 2: one is stale or has problems.`).WithClient(true).WithResult()
	return c.DoWithClient(func(client *api.Client) error {
		var o condition.Overview
		_, err := client.Raw().Query("/v1/operator/federation/status", &o, c.Query())
		setup, _ := command.ReadSetup(client, c.Query())
		if err != nil {
			c.SayConditions(setup.Conditions().Causes().Faults()) // they may be why the token fails
			return command.Failure("Error reading the state of the federation: %s", err)
		}
		followed, followedErr := readFollowed(c, client, &o)
		c.Result(struct {
			condition.Overview
			Followed []followedDatacenter     `json:",omitempty"`
			Setup    []condition.SetupFinding `json:",omitempty"`
		}{o, followed, setup.Findings})
		code := showFollowed(c, followed)
		if len(followed) > 0 {
			c.Say("")
		}
		code = max(code, showOverview(c, &o, setup.Conditions()))
		if followedErr != nil {
			return command.Failure("Error reading the followed datacenters: %s", followedErr)
		}
		return command.Exit(code)
	})
}

// showOverview prints the datacenters and their problems, and returns the exit code.
func showOverview(c *command.Command, o *condition.Overview, setup condition.List) (code int) {
	rows := [][]string{{"Datacenter", "State", "Role", "Path", "Round trip", "Age of names", "Replication lag"}}
	for _, dc := range o.Datacenters {
		if dc.State.Severity() > condition.OK {
			code = 2
		}
		path := string(dc.Path)
		if dc.ViaServer != "" {
			path = "through " + dc.ViaServer + "." + dc.ViaDatacenter
		}
		rows = append(rows, []string{
			dc.Datacenter, string(dc.State), role(dc, o.Primary), path,
			rounded(dc.RTT, 100*time.Microsecond), rounded(dc.NamesAge, 100*time.Millisecond), lag(dc, o.Primary),
		})
	}
	c.Table(rows)
	c.Say("As seen by server %s of %s. The primary datacenter is %s.", o.Server, o.Datacenter, o.Primary)
	for _, note := range o.Notes {
		c.Say("note: %s", note)
	}
	c.SayConditions(setup.Causes())
	for _, p := range o.Problems {
		if setup.CauseOf(p.Problem()) == "" {
			c.Say("%s", p)
		}
	}
	if len(o.Problems)+len(setup.Faults()) > 0 {
		code = 2
	}
	return code
}

func role(dc condition.Datacenter, primary string) string {
	switch {
	case dc.Primary == "" && dc.Datacenter != primary:
		return "?"
	case dc.Primary == "", dc.Primary == primary && dc.Datacenter == primary:
		return "primary"
	case dc.Primary == primary:
		return "secondary"
	case dc.Primary == dc.Datacenter:
		return "own primary"
	}
	return "secondary of " + dc.Primary
}

func lag(dc condition.Datacenter, primary string) string {
	switch {
	case dc.Replication != nil:
		return dc.Replication.Lag.Round(time.Second).String()
	case dc.Primary == dc.Datacenter, dc.Primary == "" && dc.Datacenter == primary:
		return "-"
	}
	return "?"
}

// rounded formats d rounded to step, or to whole seconds if d is 10 s or more. It returns "-" for nil.
func rounded(d *time.Duration, step time.Duration) string {
	switch {
	case d == nil:
		return "-"
	case *d >= 10*time.Second:
		step = time.Second
	}
	return d.Round(step).String()
}
