package config

import (
	"errors"
	"fmt"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/hclconf"
	"consul.internal/model/configentry"
)

func configCommand(a *command.App) *command.Command {
	return a.Parent("consul config <subcommand> [options] [args]", "Writes, reads and deletes config entries",
		`Config entries are settings for all instances of a service, or for all services.
The servers of the primary datacenter store them, and the other datacenters
replicate them.

    $ consul config write web.hcl
    $ consul config list -kind service-defaults
    $ consul config read -kind service-defaults -name web
    $ consul config delete -kind service-defaults -name web`)
}

// load reads the definition of a config entry from a file, or from standard input for
// "-".
func load(c *command.Command, name string) ([]byte, error) {
	if name == "-" {
		text, err := hclconf.Read(name, c.In)
		if err != nil {
			return nil, fmt.Errorf("Failed to read the config entry from stdin: %w", err)
		}
		return text, nil
	}
	text, err := hclconf.ReadFile(name)
	if err != nil {
		return nil, fmt.Errorf("Failed to read file: %w", err)
	}
	return text, nil
}

// Read decodes the config entry in a file, or in standard input for "-".
func Read(c *command.Command, name string) (*configentry.Entry, error) {
	text, err := load(c, name)
	if err != nil {
		return nil, err
	}
	return parse(name, text)
}

// parse decodes a config entry in HCL or JSON.
func parse(name string, text []byte) (*configentry.Entry, error) {
	root, err := hclconf.Parse(name, text)
	if err != nil {
		return nil, err
	}
	tree, ok := root.Any().(map[string]any)
	if !ok {
		return nil, errors.New("the config entry is a list or a single value: write one object with Kind and Name")
	}
	delete(tree, "Hash") // the servers compute it, and HCL reads a large one as a float
	return configentry.Decode(tree)
}

func writeCommand(a *command.App) *command.Command {
	c := a.New("consul config write [options] <configuration>", "Writes a config entry",
		`Creates or replaces a config entry. The definition is HCL or JSON, from a file or,
for "-", from standard input.

    $ consul config write web.service.hcl
    $ consul config write -cas -modify-index=42 -`).WithClient(true)
	cas := c.Flags.Bool("cas", false, "Write only if the entry was last written at -modify-index.")
	index := c.Flags.Uint64("modify-index", 0, "Expected ModifyIndex for -cas; 0: write only if the entry does not exist.")
	c.Requires("modify-index", "cas")
	c.Do = func(args []string) int {
		if len(args) != 1 {
			c.Fail("Must provide exactly one positional argument to specify the config entry to write")
			return 1
		}
		text, err := load(c, args[0])
		if err != nil {
			c.Fail("Failed to load data: %v", err)
			return 1
		}
		e, err := parse(args[0], text)
		if err != nil {
			c.Fail("Failed to decode config entry input: %v", err)
			return 1
		}
		client, ok := c.Open()
		if !ok {
			return 1
		}
		done := false
		if *cas {
			done, _, err = client.ConfigEntries().CAS(e, *index, c.Write())
		} else {
			done, _, err = client.ConfigEntries().Set(e, c.Write())
		}
		name := e.Name
		if e.Kind == configentry.KindMesh {
			name = configentry.MeshName
		}
		switch {
		case err != nil:
			c.Fail("Error writing config entry %s/%s: %v", e.Kind, name, err)
			return 1
		case !done:
			c.Fail("Config entry not written: the ModifyIndex of %s/%s is not %d; read the entry again", e.Kind, name, *index)
			return 1
		}
		c.Say("Config entry written: %s/%s", e.Kind, name)
		return 0
	}
	return c
}

// entryFlags are the flags that select a config entry.
type entryFlags struct{ kind, name string }

func newEntryFlags(c *command.Command) *entryFlags {
	f := new(entryFlags)
	c.Flags.StringVar(&f.kind, "kind", "", "Kind of the config entry.")
	c.Flags.StringVar(&f.name, "name", "", "Name of the config entry.")
	return f
}

func (f *entryFlags) check(c *command.Command) bool {
	switch {
	case f.kind == "":
		c.Fail("Must specify the -kind parameter")
	case f.name == "":
		c.Fail("Must specify the -name parameter")
	default:
		return true
	}
	return false
}

func readCommand(a *command.App) *command.Command {
	c := a.New("consul config read [options] -kind <kind> -name <name>", "Reads a config entry",
		`Prints a config entry as JSON, which "consul config write" accepts.

    $ consul config read -kind proxy-defaults -name global`).WithClient(true)
	f := newEntryFlags(c)
	c.Do = func(args []string) int {
		if !c.NoArguments(args) {
			return 1
		}
		if !f.check(c) {
			return 1
		}
		client, ok := c.Open()
		if !ok {
			return 1
		}
		e, err := get(client, f.kind, f.name, c.Query())
		if err != nil {
			c.Fail("Error reading config entry %s/%s: %v", f.kind, f.name, err)
			return 1
		}
		return c.JSON(e, "    ")
	}
	return c
}

func listCommand(a *command.App) *command.Command {
	c := a.New("consul config list [options] -kind <kind>", "Lists the config entries of a kind",
		`Prints the names of all config entries of a kind, one per line.

    $ consul config list -kind service-defaults`).WithClient(true)
	kind := c.Flags.String("kind", "", "Kind of the config entries.")
	c.Do = func(args []string) int {
		if !c.NoArguments(args) {
			return 1
		}
		if *kind == "" {
			c.Fail("Must specify the -kind parameter")
			return 1
		}
		client, ok := c.Open()
		if !ok {
			return 1
		}
		entries, err := list(client, *kind, c.Query())
		if err != nil {
			c.Fail("Error listing config entries for kind %q: %v", *kind, err)
			return 1
		}
		for _, e := range entries {
			c.Say("%s", e.GetName())
		}
		return 0
	}
	return c
}

func deleteCommand(a *command.App) *command.Command {
	c := a.New("consul config delete [options] [-kind <kind> -name <name> | -filename <file>]", "Deletes a config entry",
		`Deletes the config entry with the given kind and name, or the one defined in a file.
Deleting an entry that does not exist is not an error.

    $ consul config delete -kind service-defaults -name web
    $ consul config delete -filename service-defaults-web.hcl`).WithClient(true)
	f := newEntryFlags(c)
	file := c.Flags.String("filename", "", "File with the definition of the config entry, instead of -kind and -name.")
	cas := c.Flags.Bool("cas", false, "Delete only if the entry was last written at -modify-index.")
	index := c.Flags.Uint64("modify-index", 0, "Expected ModifyIndex for -cas.")
	c.Do = func(args []string) int {
		if !c.NoArguments(args) {
			return 1
		}
		if *file != "" {
			if f.kind != "" || f.name != "" {
				c.Fail("-filename cannot be given together with -kind or -name")
				return 1
			}
			text, err := load(c, *file)
			if err != nil {
				c.Fail("Failed to load data: %v", err)
				return 1
			}
			e, err := parse(*file, text)
			if err != nil {
				c.Fail("Failed to decode config entry input: %v", err)
				return 1
			}
			f.kind, f.name = e.Kind, e.Name
			if e.Kind == configentry.KindMesh {
				f.name = configentry.MeshName
			}
		}
		switch {
		case !f.check(c):
			return 1
		case *cas && *index == 0:
			c.Fail("Must specify a -modify-index greater than 0 with -cas")
			return 1
		case !*cas && *index != 0:
			c.Fail("Cannot specify -modify-index without -cas")
			return 1
		}
		client, ok := c.Open()
		if !ok {
			return 1
		}
		done, err := true, error(nil)
		if *cas {
			done, _, err = client.ConfigEntries().DeleteCAS(f.kind, f.name, *index, c.Write())
		} else {
			_, err = client.ConfigEntries().Delete(f.kind, f.name, c.Write())
		}
		switch {
		case err != nil:
			c.Fail("Error deleting config entry %s/%s: %v", f.kind, f.name, err)
			return 1
		case !done:
			c.Fail("Config entry not deleted: %s/%s: its ModifyIndex is not that of -modify-index; read the entry again", f.kind, f.name)
			return 1
		}
		c.Say("Config entry deleted: %s/%s", f.kind, f.name)
		return 0
	}
	return c
}
