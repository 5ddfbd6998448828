package history

import (
	"net/url"
	"strconv"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/history"
)

func undoCommand(a *command.App) *command.Command {
	c := a.New("consul undo [options] ID", "Takes back one change",
		`Takes back a change that "consul history" lists, by writing the version from before it.
The command shows its effect first, and asks at a terminal. It needs the rights of that
write, and is refused if the object has changed since. The undo is itself in the history.

    $ consul undo -dry-run 8812
    $ consul undo 8812`).WithClient(false)
	dc := c.Flags.String("datacenter", "", "Datacenter whose history lists the ID. Default: the agent's.")
	dry := c.Flags.Bool("dry-run", false, "Show the effect and change nothing.")
	yes := c.Flags.Bool("yes", false, "Do not ask.")
	asJSON := c.JSONFormat()
	c.Do = func(args []string) error {
		if len(args) != 1 {
			return c.UsageError(`The ID of one change must be specified. "consul history" lists them.`)
		}
		id, err := history.ParseID(args[0])
		if err != nil {
			return command.Failure("Error! %s", err)
		}
		effect, err := undo(c, *dc, id, true)
		if err != nil {
			return err
		}
		const heading = "The undo removes (-) and adds (+):"
		asks := !*dry && !*yes && c.Interactive()
		if !*asJSON {
			show(c.Say, &effect, heading)
		} else if asks {
			show(c.Fail, &effect, heading)
		}
		if asks && !c.Confirm("Undo this change?") {
			return command.Exit(1)
		}
		if !*dry {
			effect, err = undo(c, *dc, id, false)
		}
		switch {
		case err != nil:
		case *asJSON:
			err = c.JSON(effect, "  ")
		case *dry:
			c.Say("This was a dry run. Nothing was changed.")
		default:
			c.Say("Change %s is undone.", id)
		}
		return err
	}
	return c
}

func undo(c *command.Command, dc string, id history.ID, dryRun bool) (effect history.Comparison, err error) {
	client, err := c.OpenAdding(url.Values{"dry-run": {strconv.FormatBool(dryRun)}})
	if err != nil {
		return effect, err
	}
	if _, err := client.Raw().Write("/v1/undo/"+id.String(), nil, &effect, &api.WriteOptions{Datacenter: dc}); err != nil {
		return effect, command.Failure("Error undoing change %s: %s", id, err)
	}
	return effect, nil
}
