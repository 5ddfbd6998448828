// Package intention implements "consul intention", and explains why a connection is allowed or denied.
package intention

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
)

func Commands() command.Set {
	return command.Set{
		"intention":        parentCommand,
		"intention check":  checkCommand,
		"intention create": createCommand,
		"intention delete": deleteCommand,
		"intention get":    getCommand,
		"intention list":   listCommand,
		"intention match":  matchCommand,
		"intention trial":  trialCommand,
	}
}

func parentCommand(a *command.App) *command.Command {
	return a.Parent("consul intention <subcommand> [options] [args]", "Manages which services may connect to each other",
		`An intention allows or denies connections from one service of the mesh to another.

    $ consul intention create web db
    $ consul intention check web db`)
}

// openForOne checks that args is either an ID or a source and destination, then opens a client.
func openForOne(c *command.Command, args []string) (*api.Client, error) {
	if len(args) != 1 && len(args) != 2 {
		return nil, command.Failure("Error: command requires exactly 1 or 2 arguments: an ID, or source and destination")
	}
	return c.Open()
}

func getCommand(a *command.App) *command.Command {
	c := a.New("consul intention get [options] SRC DST", "Shows an intention",
		`Shows the intention with this source and destination. A single argument is an ID.`).WithClient(true).WithResult()
	c.Do = func(args []string) error {
		client, err := openForOne(c, args)
		if err != nil {
			return err
		}
		var i *api.Intention
		wanted := fmt.Sprintf("ID %q", args[0])
		if len(args) == 1 {
			//lint:ignore SA1019 only the older endpoints have IDs
			i, _, err = client.Connect().IntentionGet(args[0], c.Query())
		} else {
			wanted = fmt.Sprintf("source %q and destination %q", args[0], args[1])
			i, _, err = client.Connect().IntentionGetExact(args[0], args[1], c.Query())
		}
		switch {
		case err != nil:
			return command.Failure("Error reading the intention: %s", err)
		case i == nil:
			return command.Failure("Intention not found with %s", wanted)
		}
		c.Result(i)
		return show(c, i)
	}
	return c
}

func show(c *command.Command, i *api.Intention) error {
	rows := slices.DeleteFunc([][]string{
		{"Source:", sourceOf(i)}, {"Destination:", i.DestinationString()},
		{"Action:", string(i.Action)}, {"ID:", i.ID}, {"Description:", i.Description},
	}, func(row []string) bool { return row[1] == "" })
	for _, k := range slices.Sorted(maps.Keys(i.Meta)) {
		rows = append(rows, []string{"Meta[" + k + "]:", i.Meta[k]})
	}
	c.Table(append(rows, []string{"Created At:", i.CreatedAt.UTC().Format(time.RFC850)}))
	if len(i.Permissions) == 0 {
		return nil
	}
	c.Say("Permissions:")
	return c.JSON(i.Permissions, "  ")
}

// sourceOf formats i's source as it is written on the command line.
func sourceOf(i *api.Intention) string {
	if i.SourcePeer != "" {
		return "peer:" + i.SourcePeer + "/" + i.SourceString()
	}
	return i.SourceString()
}

func deleteCommand(a *command.App) *command.Command {
	c := a.New("consul intention delete [options] SRC DST", "Deletes an intention",
		`Deletes the intention with this source and destination. A single argument is an ID.`).WithClient(true)
	gate := dryrun.NeverAsking(c)
	c.Narrowing("datacenter")
	c.Do = func(args []string) error {
		client, err := openForOne(c, args)
		if err != nil {
			return err
		}
		if gate.Dry {
			return previewDeletion(gate, client, args)
		}
		if len(args) == 1 {
			//lint:ignore SA1019 only the older endpoints have IDs
			_, err = client.Connect().IntentionDelete(args[0], c.Write())
		} else {
			_, err = client.Connect().IntentionDeleteExact(args[0], args[1], c.Write())
		}
		if err != nil {
			return command.Failure("Error deleting the intention: %s", err)
		}
		c.Say("Intention deleted.")
		return nil
	}
	return c
}

func listCommand(a *command.App) *command.Command {
	c := a.New("consul intention list [options]", "Lists all intentions",
		`Lists the intentions, highest precedence first. The exit code is 2 if there are none.`).WithClient(true).WithResult()
	c.Do = func([]string) error {
		client, err := c.Open()
		if err != nil {
			return err
		}
		all, _, err := client.Connect().Intentions(c.Query())
		if err != nil {
			return command.Failure("Error listing the intentions: %s", err)
		}
		c.Result(all)
		if len(all) == 0 {
			return command.WithCode(2, command.Failure("There are no intentions."))
		}
		rows := [][]string{{"ID", "Source", "Action", "Destination", "Precedence"}}
		for _, i := range all {
			rows = append(rows, []string{i.ID, sourceOf(i), string(i.Action), i.DestinationString(), fmt.Sprint(i.Precedence)})
		}
		c.Table(rows)
		return nil
	}
	return c
}

func matchCommand(a *command.App) *command.Command {
	c := a.New("consul intention match [options] SRC|DST", "Lists the intentions that apply to a service",
		`Lists the intentions that apply to connections to or from a service, in the order in
which they are evaluated.`).WithClient(true).WithResult()
	source := c.Flags.Bool("source", false, "The service is the source.")
	c.Flags.Bool("destination", false, "The service is the destination. This is the default.")
	c.Exclusive("source", "destination")
	c.Do = func(args []string) error {
		if len(args) != 1 {
			return command.Failure("Error: command requires exactly one argument: src or dst")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		match := &api.IntentionMatch{By: api.IntentionMatchDestination, Names: args}
		if *source {
			match.By = api.IntentionMatchSource
		}
		found, _, err := client.Connect().IntentionMatch(match, c.Query())
		if err != nil {
			return command.Failure("Error matching the intentions: %s", err)
		}
		c.Result(found[args[0]])
		for _, i := range found[args[0]] {
			c.Say("%s", i)
		}
		return nil
	}
	return c
}
