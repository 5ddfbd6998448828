package kv

import (
	"errors"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

// entry is a key in an export. encoding/json encodes Value in base64.
type entry struct {
	Key   string `json:"key"`
	Flags uint64 `json:"flags"`
	Value []byte `json:"value"`
}

func kvExportCommand(a *command.App) *command.Command {
	c := a.New("consul kv export [options] [PREFIX]", "Prints keys as JSON",
		`Prints all keys that begin with a prefix, with values and flags, as JSON for
"consul kv import".

    $ consul kv export vault/ > vault.json`).WithClient(true)
	c.Do = func(args []string) error {
		prefix, err := keyArgument(args, true)
		if err != nil {
			return err
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		pairs, _, err := client.KV().List(prefix, c.Query())
		if err != nil {
			return command.Failure("Error querying Consul agent: %s", err)
		}
		list := make([]entry, len(pairs))
		for i, p := range pairs {
			list[i] = entry{p.Key, p.Flags, p.Value}
			if p.Value == nil {
				list[i].Value = []byte{} // encode as "", because other tools reject null
			}
		}
		return c.JSON(list, "\t")
	}
	return c
}

func kvImportCommand(a *command.App) *command.Command {
	c := a.New("consul kv import [options] [DATA]", "Writes keys from JSON",
		`Writes the keys of an export. DATA is JSON, @FILE for the content of a file, or - for
standard input. Existing keys with the same names are replaced. DATA is checked first.
The import is not atomic: if the agent refuses a key, the earlier ones are kept.

    $ consul kv import @vault.json
    $ consul kv export vault/ | consul kv import -http-addr=other:8500 -`).WithClient(true)
	prefix := c.Flags.String("prefix", "", "Prefix to add to the name of each key.")
	c.Do = func(args []string) error {
		switch {
		case len(args) == 0:
			return command.Failure("Error! Missing DATA argument: give the JSON of \"consul kv export\", @FILE, or - for stdin")
		case len(args) > 1:
			return command.Failure("Error! Too many arguments (expected 1, got %d)", len(args))
		}
		text, err := readData(c, args[0])
		if err != nil {
			return command.Failure("Error! %s", err)
		}
		name, file := strings.CutPrefix(args[0], "@")
		if !file {
			name = "DATA"
		}
		list, err := parseExport(name, text, strings.TrimPrefix(*prefix, "/"), func(text string) { c.Fail("Warning: %s", text) })
		if err != nil {
			return command.Failure("Cannot unmarshal data: %s%s", err, command.FileHint(args[0]))
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		for _, e := range list {
			if err := put(client, c.Write(), &api.KVPair{Key: e.Key, Flags: e.Flags, Value: e.Value}); err != nil {
				return command.Failure("Error! Failed writing data for key %s: %s", e.Key, err)
			}
			c.Say("Imported: %s", e.Key)
		}
		return nil
	}
	return c
}

// put writes pair without altering its key. The client's Put rejects keys that begin with a slash,
// so those are written in a transaction.
func put(client *api.Client, opts *api.WriteOptions, pair *api.KVPair) error {
	if !strings.HasPrefix(pair.Key, "/") {
		_, err := client.KV().Put(pair, opts)
		return err
	}
	q := (&api.QueryOptions{Datacenter: opts.Datacenter, Token: opts.Token}).WithContext(opts.Context())
	op := &api.TxnOp{KV: &api.KVTxnOp{Verb: api.KVSet, Key: pair.Key, Value: pair.Value, Flags: pair.Flags}}
	ok, out, _, err := client.Txn().Txn(api.TxnOps{op}, q)
	if err == nil && !ok {
		err = errors.New(out.Errors[0].What)
	}
	return err
}
