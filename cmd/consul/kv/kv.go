package kv

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

func kvCommand(a *command.App) *command.Command {
	return a.Parent("consul kv <subcommand> [options] [args]", "Reads and writes the key-value store",
		`Reads and writes keys and values that the servers of a datacenter store.

    $ consul kv put redis/config/connections 5
    $ consul kv get redis/config/connections
    $ consul kv get -recurse redis/
    $ consul kv delete redis/config/connections`)
}

// keyArgument returns the KEY argument with any leading slash removed. If prefix is true, the
// argument is optional, and "" selects all keys.
func keyArgument(args []string, prefix bool) (string, error) {
	switch {
	case len(args) > 1:
		return "", command.Failure("Error! Too many arguments (expected 1, got %d)", len(args))
	case len(args) == 0 && prefix:
		return "", nil
	case len(args) == 0 || (args[0] == "" && !prefix):
		return "", command.Failure("Error! Missing KEY argument")
	}
	return strings.TrimPrefix(args[0], "/"), nil
}

// readData returns arg, the content of the file for @FILE, or standard input for "-".
func readData(c *command.Command, arg string) ([]byte, error) {
	switch {
	case arg == "-":
		text, err := io.ReadAll(c.In)
		if err != nil {
			return nil, fmt.Errorf("Failed to read stdin: %w", err)
		}
		return text, nil
	case strings.HasPrefix(arg, "@"):
		text, err := os.ReadFile(arg[1:])
		if err != nil {
			return nil, fmt.Errorf("Failed to read file: %w", err)
		}
		return text, nil
	}
	return []byte(arg), nil
}

func kvGetCommand(a *command.App) *command.Command {
	c := a.New("consul kv get [options] [KEY_OR_PREFIX]", "Reads keys and values",
		`Prints the value of a key, or all keys that begin with a prefix. If the key does not
exist, the exit code is 1.

    $ consul kv get redis/config/connections
    $ consul kv get -keys redis/`).WithClient(true).WithResult()
	g := &getter{Command: c}
	c.Flags.BoolVar(&g.base64, "base64", false, "Print values in base64.")
	c.Flags.BoolVar(&g.detailed, "detailed", false, "Also print the indexes, flags and session of each key.")
	keys := c.Flags.Bool("keys", false,
		"List the names of keys that begin with a prefix, up to the next separator; with -recurse, list full names.")
	recurse := c.Flags.Bool("recurse", false, "Print all keys that begin with a prefix, with their values.")
	separator := c.Flags.String("separator", "/",
		"With -keys: truncate names after the first separator that follows the prefix. If empty, list full names.")
	c.Exclusive("keys", "detailed")
	c.Exclusive("keys", "base64")
	c.Exclusive("recurse", "separator")
	c.Requires("separator", "keys")
	c.Do = func(args []string) error {
		key, err := keyArgument(args, *keys || *recurse)
		if err != nil {
			return err
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		switch {
		case *keys && *recurse:
			return g.names(client, key, "")
		case *keys:
			return g.names(client, key, *separator)
		case *recurse:
			return g.list(client, key)
		}
		return g.get(client, key)
	}
	return c
}

// getter is one run of kv get.
type getter struct {
	*command.Command
	base64, detailed bool
}

func (g *getter) names(client *api.Client, prefix, separator string) error {
	names, _, err := client.KV().Keys(prefix, separator, g.Query())
	if err != nil {
		return queryFailure(err)
	}
	g.Result(names)
	for _, n := range names {
		g.Data("%s", n)
	}
	return nil
}

func (g *getter) list(client *api.Client, prefix string) error {
	pairs, _, err := client.KV().List(prefix, g.Query())
	if err != nil {
		return queryFailure(err)
	}
	g.Result(pairs)
	for i, p := range pairs {
		if !g.detailed {
			g.Data("%s:%s", p.Key, g.value(p))
			continue
		}
		if i > 0 {
			g.Say("")
		}
		g.details(p, g.value(p))
	}
	return nil
}

func (g *getter) get(client *api.Client, key string) error {
	p, _, err := client.KV().Get(key, g.Query())
	switch {
	case err != nil:
		return queryFailure(err)
	case p == nil:
		return command.Failure("Error! No key exists at: %s", key)
	case g.WantsJSON():
		g.Result(p)
	case g.detailed:
		g.details(p, command.Lines(g.value(p)))
	default:
		g.Data("%s", command.Lines(g.value(p)))
	}
	return nil
}

func queryFailure(err error) error {
	return command.Failure("Error querying Consul agent: %s", err)
}

func (g *getter) value(p *api.KVPair) string {
	if g.base64 {
		return base64.StdEncoding.EncodeToString(p.Value)
	}
	return string(p.Value)
}

func (g *getter) details(p *api.KVPair, value any) {
	session := p.Session
	if session == "" {
		session = "-"
	}
	for _, line := range []struct {
		name  string
		value any
	}{
		{"CreateIndex", p.CreateIndex}, {"Flags", p.Flags}, {"Key", p.Key}, {"LockIndex", p.LockIndex},
		{"ModifyIndex", p.ModifyIndex}, {"Session", session}, {"Value", value},
	} {
		g.Data("%-16s %v", line.name, line.value)
	}
}

func kvPutCommand(a *command.App) *command.Command {
	c := a.New("consul kv put [options] KEY [DATA]", "Writes a key",
		`Sets the value of a key, replacing any existing value. DATA is the value itself,
@FILE for the content of a file, or - for standard input. Without it the value is
empty.

    $ consul kv put redis/config/connections 5
    $ consul kv put redis/config/password @password.txt
    $ consul kv put -cas -modify-index=844 redis/config/connections 6`).WithClient(true)
	p := &putter{Command: c}
	c.Flags.BoolVar(&p.cas, "cas", false,
		"Write only if the key has not changed since -modify-index; with index 0 only if it does not exist.")
	c.Flags.Uint64Var(&p.index, "modify-index", 0, "With -cas: the expected ModifyIndex of the key.")
	c.Flags.Uint64Var(&p.flags, "flags", 0, "Number to store with the key, for your own use.")
	c.Flags.BoolVar(&p.base64, "base64", false, "DATA is in base64.")
	c.Flags.StringVar(&p.session, "session", "", "ID of the session for -acquire and -release.")
	c.Flags.BoolVar(&p.acquire, "acquire", false, "Lock the key for the -session.")
	c.Flags.BoolVar(&p.release, "release", false, "Unlock the key, which the -session must hold.")
	c.Requires("session", "acquire", "release")
	c.Verbatim = 2
	c.Do = p.run
	return c
}

// putter is one run of kv put.
type putter struct {
	*command.Command
	cas, base64, acquire, release bool
	index, flags                  uint64
	session                       string
}

func (p *putter) run(args []string) error {
	pair, err := p.pair(args)
	if err != nil {
		return command.Failure("Error! %s", err)
	}
	if p.index != 0 && !p.cas {
		p.Fail("Warning: -modify-index has no effect without -cas") // not an error, because existing scripts pass it
	}
	client, err := p.Open()
	if err != nil {
		return err
	}
	write, done, refused := p.writer(client.KV(), pair)
	ok, err := write()
	switch {
	case err != nil:
		return command.Failure("Error! Failed writing data: %s", err)
	case !ok:
		return command.Failure("Error! %s", refused)
	}
	p.Say("Success! %s: %s", done, pair.Key)
	return nil
}

// pair validates the arguments and flags and builds the key-value pair to write.
func (p *putter) pair(args []string) (*api.KVPair, error) {
	switch {
	case len(args) == 0 || args[0] == "" || args[0] == "/":
		return nil, errors.New("Missing KEY argument")
	case len(args) > 2:
		return nil, fmt.Errorf("Too many arguments (expected 1 or 2, got %d)", len(args))
	case p.acquire && p.release:
		return nil, errors.New("Cannot specify both -acquire and -release")
	case p.cas && (p.acquire || p.release):
		return nil, errors.New("Cannot specify -cas together with -acquire or -release")
	case p.acquire && p.session == "":
		return nil, errors.New("Missing -session (required with -acquire)")
	case p.release && p.session == "":
		return nil, errors.New("Missing -session (required with -release)")
	}
	var value []byte
	if len(args) == 2 {
		var err error
		if value, err = readData(p.Command, args[1]); err != nil {
			return nil, err
		}
	}
	if p.base64 {
		plain, err := base64.StdEncoding.DecodeString(strings.TrimSpace(string(value)))
		if err != nil {
			return nil, fmt.Errorf("The value is not valid base64, which -base64 requires: %w", err)
		}
		value = plain
	}
	return &api.KVPair{Key: strings.TrimPrefix(args[0], "/"), Value: value, Flags: p.flags, ModifyIndex: p.index, Session: p.session}, nil
}

// writer returns the write operation that the flags select, along with the messages to print
// when it succeeds and when the servers refuse it.
func (p *putter) writer(kv *api.KV, pair *api.KVPair) (write func() (bool, error), done, refused string) {
	conditional := func(do func(*api.KVPair, *api.WriteOptions) (bool, *api.WriteMeta, error)) func() (bool, error) {
		return func() (bool, error) {
			ok, _, err := do(pair, p.Write())
			return ok, err
		}
	}
	switch {
	case p.acquire:
		return conditional(kv.Acquire), "Lock acquired on", "Did not acquire lock"
	case p.release:
		return conditional(kv.Release), "Lock released on", "Did not release lock"
	case p.cas && p.index == 0:
		return conditional(kv.CAS), "Data written to",
			"Did not write to " + pair.Key + ": CAS performed with index=0 and key already exists."
	case p.cas:
		return conditional(kv.CAS), "Data written to", "Did not write to " + pair.Key + ": CAS failed"
	}
	return func() (bool, error) {
		_, err := kv.Put(pair, p.Write())
		return true, err
	}, "Data written to", ""
}

func kvDeleteCommand(a *command.App) *command.Command {
	c := a.New("consul kv delete [options] KEY_OR_PREFIX", "Deletes keys",
		`Deletes a key, or all keys that begin with a prefix. Deleting a key that does not
exist is not an error. With -recurse, the prefix "" empties the KV store; at a terminal,
the command asks first.

    $ consul kv delete redis/config/connections
    $ consul kv delete -recurse redis/`).WithClient(true)
	cas := c.Flags.Bool("cas", false, "Delete only if the key has not changed since -modify-index.")
	index := c.Flags.Uint64("modify-index", 0, "With -cas: the expected ModifyIndex of the key, above 0.")
	recurse := c.Flags.Bool("recurse", false, "Delete all keys that begin with KEY_OR_PREFIX.")
	yes := c.Flags.Bool("yes", false, "Do not ask before emptying the KV store.")
	c.Narrowing("modify-index", "datacenter")
	c.Do = func(args []string) error {
		// The prefix is required, even if it is "", so that nobody deletes all keys by mistake.
		key, err := keyArgument(args, *recurse && len(args) > 0)
		switch {
		case err != nil:
			return err
		case *cas && *recurse:
			return command.Failure("Cannot specify both -cas and -recurse.")
		case !*cas && *index != 0:
			return command.Failure("Cannot specify -modify-index without -cas.")
		case *cas && *index == 0:
			return command.Failure("Cannot delete a key that does not exist. Provide a -modify-index greater than 0.")
		case *recurse && key == "" && !*yes && c.Interactive() && !c.Confirm("The prefix is empty. Delete all keys of the KV store?"):
			return command.Exit(1)
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		return deleteKey(c, client.KV(), &api.KVPair{Key: key, ModifyIndex: *index}, *cas, *recurse)
	}
	return c
}

func deleteKey(c *command.Command, kv *api.KV, p *api.KVPair, cas, recurse bool) error {
	var err error
	deleted, what := true, "key"
	switch {
	case recurse:
		what = "keys with prefix"
		_, err = kv.DeleteTree(p.Key, c.Write())
	case cas:
		deleted, _, err = kv.DeleteCAS(p, c.Write())
	default:
		_, err = kv.Delete(p.Key, c.Write())
	}
	switch {
	case err != nil:
		return command.Failure("Error! Failed deleting %s %s: %s", what, p.Key, err)
	case !deleted:
		return command.Failure("Error! Did not delete key %s: CAS failed", p.Key)
	}
	c.Say("Success! Deleted %s: %s", what, p.Key)
	return nil
}
