package history

import (
	"context"
	"net/url"
	"strconv"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/lookups"
	"consul.internal/model/history"
)

const undoHeading = "The undo removes (-) and adds (+):"

// undoOptions holds the flags that both forms of the command have.
type undoOptions struct {
	users               *lookups.Flag
	datacenter          string
	dryRun, yes, asJSON bool
}

func undoCommand(a *command.App) *command.Command {
	c := a.New("consul undo [options] [ID]", "Takes back one change, or many to a DNS zone",
		`Takes back a change that "consul history" lists, by writing the version from before it.
The command shows its effect, and asks first at a terminal. It needs the rights of that
write, and is refused if the object has changed since. The undo is itself in the history.

    $ consul undo -dry-run 8812
    $ consul undo 8812

With -zone and -since, it takes back the changes to a DNS zone's records in one write: those
of one token, of one TSIG key, or else of every author. It skips and lists the records that
somebody else has changed since. Choosing another author than yourself needs acl:read.

    $ consul undo -zone=corp.example -tsig-key=dhcp -since=15m`).WithClient(false)
	var o undoOptions
	var s selection
	c.Flags.StringVar(&o.datacenter, "datacenter", "", "Datacenter whose history lists the ID. Default: the agent's.")
	c.Flags.BoolVar(&o.dryRun, "dry-run", false, "Show the effect and change nothing.")
	c.Flags.BoolVar(&o.yes, "yes", false, "Do not ask.")
	s.register(c)
	o.users = lookups.NewFlag(c)
	c.Exclusive("lookups", "format")
	asJSON := c.JSONFormat()
	c.Narrowing("zone", "token-id", "tsig-key", "since", "datacenter")
	c.NonEmpty("token-id", "tsig-key", "datacenter")
	c.Do = func(args []string) error {
		o.asJSON = *asJSON
		switch {
		case s != selection{} && len(args) > 0:
			return c.UsageError("-zone, -since, -token-id and -tsig-key cannot be combined with an ID.")
		case s != selection{}:
			return undoRecords(c, &s, o)
		case len(args) != 1:
			return c.UsageError(`The ID of one change must be specified. "consul history" lists them.`)
		}
		return undoOne(c, args[0], o)
	}
	return c
}

func undoOne(c *command.Command, text string, o undoOptions) error {
	id, err := history.ParseID(text)
	if err != nil {
		return command.Failure("Error! %s", err)
	}
	// The write returns its effect too, so a separate preview is needed only for the question.
	asks := !o.dryRun && !o.yes && c.Interactive()
	effect, err := undo(c, o.datacenter, id, o.dryRun || asks)
	if err != nil {
		return err
	}
	if !o.asJSON {
		show(c.Say, &effect, undoHeading)
	} else if asks {
		show(c.Fail, &effect, undoHeading)
	}
	if asks {
		if !c.Confirm("Undo this change?") {
			return command.Exit(1)
		}
		effect, err = undo(c, o.datacenter, id, false)
	}
	switch {
	case err != nil:
	case o.asJSON:
		err = c.JSON(effect, "  ")
	case o.dryRun:
		o.users.Show("", effect.Names())
		c.Say("This was a dry run. Nothing was changed.")
	default:
		c.Say("Change %s is undone.", id)
	}
	return err
}

// writeOptions returns the options for a write to datacenter dc with additional query parameters.
func writeOptions(dc string, parameters url.Values) *api.WriteOptions {
	opts := &api.WriteOptions{Datacenter: dc}
	return opts.WithContext(command.WithParameters(context.Background(), parameters))
}

func undo(c *command.Command, dc string, id history.ID, dryRun bool) (effect history.Comparison, err error) {
	client, err := c.Open()
	if err != nil {
		return effect, err
	}
	opts := writeOptions(dc, url.Values{"dry-run": {strconv.FormatBool(dryRun)}})
	if _, err := client.Raw().Write("/v1/undo/"+id.String(), nil, &effect, opts); err != nil {
		return effect, command.Failure("Error undoing change %s: %s", id, err)
	}
	return effect, nil
}
