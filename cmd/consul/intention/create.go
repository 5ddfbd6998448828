package intention

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/internal/fields"
	"consul.internal/internal/hclconf"
	"consul.internal/model/intention"
)

func createCommand(a *command.App) *command.Command {
	c := a.New("consul intention create [options] SRC DST", "Creates an intention",
		`Allows or denies connections from the service SRC to the service DST. Either may be "*"
for all services. With -file the arguments are JSON files with one intention each.

    $ consul intention create web db
    $ consul intention create -deny '*' db`).WithClient(true)
	c.Flags.Bool("allow", false, "Allow the connections. This is the default.")
	deny := c.Flags.Bool("deny", false, "Deny the connections.")
	files := c.Flags.Bool("file", false, "Read the intentions from the files in the arguments.")
	replace := c.Flags.Bool("replace", false, "Replace an intention with the same source and destination.")
	var meta command.Map
	c.Flags.Var(&meta, "meta", "Metadata of the intention, as key=value. May be repeated.")
	c.Exclusive("allow", "deny")
	c.Exclusive("file", "deny")
	gate := dryrun.NeverAsking(c)
	c.Do = func(args []string) error {
		var all []*api.Intention
		var err error
		if *files {
			all, err = fromFiles(args)
		} else {
			all, err = fromArguments(args, *deny, meta)
		}
		if err != nil {
			return command.Failure("Error: %s", err)
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		if gate.Dry {
			return previewCreation(c, gate, client, all, *replace)
		}
		for _, i := range all {
			if err := create(c, client.Connect(), i, *replace); err != nil {
				return command.Failure("Error creating intention %q: %s", i, err)
			}
		}
		return nil
	}
	return c
}

func create(c *command.Command, client *api.Connect, i *api.Intention, replace bool) error {
	if replace {
		old, _, err := client.IntentionGetExact(i.SourceString(), i.DestinationString(), c.Query())
		switch {
		case err != nil:
			return err
		case old != nil && old.ID == "":
			return fmt.Errorf(
				"the intentions of %q have no IDs, so that this command cannot replace one: use consul config write", i.DestinationName)
		case old != nil:
			i.ID = old.ID
			//lint:ignore SA1019 only the older endpoints have IDs
			_, err = client.IntentionUpdate(i, c.Write())
			return err
		}
	}
	//lint:ignore SA1019 only the older endpoints have IDs
	_, _, err := client.IntentionCreate(i, c.Write())
	if err == nil {
		c.Say("Created: %s", i)
	}
	return err
}

// serviceNames parses the SRC and DST arguments as service names.
func serviceNames(args []string) (names [2]string, err error) {
	if len(args) != len(names) {
		return names, errors.New("Must specify two arguments: source and destination")
	}
	for n, arg := range args {
		var peer string
		if peer, names[n], err = intention.ParseName(arg); err != nil {
			return names, fmt.Errorf("%q is invalid: %w", arg, err)
		}
		if peer != "" {
			return names, fmt.Errorf(
				"%q is invalid: cannot specify a peer here; write intentions for peers with \"consul config write\"", arg)
		}
	}
	return names, nil
}

func fromArguments(args []string, deny bool, meta map[string]string) ([]*api.Intention, error) {
	names, err := serviceNames(args)
	i := &api.Intention{
		SourceName: names[0], DestinationName: names[1], SourceType: api.IntentionSourceConsul,
		Action: api.IntentionActionAllow, Meta: meta,
	}
	if deny {
		i.Action = api.IntentionActionDeny
	}
	return []*api.Intention{i}, err
}

func fromFiles(paths []string) ([]*api.Intention, error) {
	if len(paths) == 0 {
		return nil, errors.New("-file needs at least one file as an argument")
	}
	var all []*api.Intention
	for _, path := range paths {
		text, err := hclconf.ReadFile(path)
		if err == nil {
			err = hclconf.CheckJSON(path, text)
		}
		if err != nil {
			return nil, err
		}
		i := new(api.Intention)
		_, unknown := fields.Of[api.Intention](fields.Refuse).Check(text) // the agent would not see an unknown field
		if err := cmp.Or(json.Unmarshal(text, i), unknown); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all = append(all, i)
	}
	return all, nil
}
