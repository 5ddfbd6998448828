package query

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/internal/hclconf"
	"consul.internal/internal/shell"
	"consul.internal/model/catalog"
	"consul.internal/model/preview"
	"consul.internal/model/query"
)

func queryCommand(a *command.App) *command.Command {
	return a.Parent("consul query <subcommand> [options] [args]", "Manages prepared queries",
		`Manages prepared queries, which select instances of a service and answer as
NAME.query.consul.

    $ consul query create web.json
    $ consul query execute web`)
}

// queryAction sets c.Do for a subcommand that takes n arguments. The doing parameter describes the
// action in error messages, such as "creating the query".
func queryAction(c *command.Command, n int, doing string, do func(*api.Client, []string) error) *command.Command {
	c.WithClient(true).Do = func(args []string) error {
		if len(args) != n {
			return c.UsageError(fmt.Sprintf("Wrong number of arguments (expected %d, got %d)", n, len(args)))
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		err = do(client, args)
		if err == nil || errors.Is(err, command.Exit(1)) {
			return err
		}
		return command.Failure("Error %s: %s", doing, err)
	}
	return c
}

func queryCreateCommand(a *command.App) *command.Command {
	c := a.New("consul query create [options] FILE", "Creates a prepared query",
		`Creates a prepared query and prints its ID. The definition is JSON or HCL, from a file
or, for "-", from standard input.

    $ echo '{"Name": "web", "Service": {"Service": "web"}}' | consul query create -`)
	gate := dryrun.ForNames(c)
	return queryAction(c, 1, "creating the query", func(client *api.Client, args []string) error {
		def, err := loadQuery(c, args[0])
		if err != nil {
			return err
		}
		def.ID = "" // the input may come from "query read", which prints an ID
		if proceed, err := checkWrite(gate, client, def); !proceed {
			return err
		}
		id, _, err := client.PreparedQuery().Create(def, c.Write())
		if err == nil {
			c.Say("%s", id)
		}
		return err
	})
}

func queryUpdateCommand(a *command.App) *command.Command {
	c := a.New("consul query update [options] NAME_OR_ID FILE", "Replaces a prepared query",
		"Replaces the whole definition of a prepared query; FILE is as for create. "+
			"The query\nkeeps its ID, and its name unless the definition has one.")
	gate := dryrun.ForNames(c)
	return queryAction(c, 2, "updating the query", func(client *api.Client, args []string) error {
		def, err := loadQuery(c, args[1])
		if err != nil {
			return err
		}
		old, err := findQuery(c, client, args[0])
		if err != nil {
			return err
		}
		def.ID, def.Name = old.ID, cmp.Or(def.Name, old.Name)
		if proceed, err := checkWrite(gate, client, def); !proceed {
			return err
		}
		if _, err = client.PreparedQuery().Update(def, c.Write()); err == nil {
			c.Say("Updated query %s", args[0])
		}
		return err
	})
}

func queryDeleteCommand(a *command.App) *command.Command {
	c := a.New("consul query delete [options] NAME_OR_ID", "Deletes a prepared query", "Deletes a prepared query.")
	gate := dryrun.ForNames(c)
	c.Narrowing("datacenter")
	return queryAction(c, 1, "deleting the query", func(client *api.Client, args []string) error {
		q, err := findQuery(c, client, args[0])
		if err != nil {
			return err
		}
		if proceed, err := gate.Check(client.Raw(), preview.Change{Query: &preview.Query{ID: q.ID}}); !proceed {
			return err
		}
		if _, err = client.PreparedQuery().Delete(q.ID, c.Write()); err == nil {
			c.Say("Deleted query %s", args[0])
		}
		return err
	})
}

func queryReadCommand(a *command.App) *command.Command {
	c := a.New("consul query read [options] NAME_OR_ID", "Prints a prepared query",
		"Prints the definition of a prepared query as JSON, which create and update accept.")
	return queryAction(c, 1, "reading the query", func(client *api.Client, args []string) error {
		q, err := findQuery(c, client, args[0])
		if err == nil {
			if q.Token != "" {
				c.ProtectOutput()
			}
			c.JSON(q, "    ")
		}
		return err
	})
}

func queryListCommand(a *command.App) *command.Command {
	c := a.New("consul query list [options]", "Lists prepared queries", "Lists the prepared queries that the token may read.")
	asJSON := c.JSONFormat()
	return queryAction(c, 0, "listing the queries", func(client *api.Client, _ []string) error {
		var list []*query.Query
		if _, err := client.Raw().Query("/v1/query", &list, c.Query()); err != nil {
			return err
		}
		slices.SortStableFunc(list, func(a, b *query.Query) int { return cmp.Compare(a.Name, b.Name) })
		if *asJSON {
			if slices.ContainsFunc(list, func(q *query.Query) bool { return q.Token != "" }) {
				c.ProtectOutput()
			}
			c.JSON(list, "    ")
			return nil
		}
		rows := [][]string{{"Name", "ID", "Service", "Template"}}
		for _, q := range list {
			rows = append(rows, []string{cmp.Or(q.Name, "-"), q.ID, q.Service.Service, strconv.FormatBool(q.IsTemplate())})
		}
		c.Table(rows)
		return nil
	})
}

func queryExecuteCommand(a *command.App) *command.Command {
	c := a.New("consul query execute [options] NAME_OR_ID", "Executes a prepared query",
		"Lists the instances that a prepared query selects.")
	asJSON := c.JSONFormat()
	near := c.Flags.String("near", "", "Sort by the round-trip time from this node; _agent is the agent's own.")
	return queryAction(c, 1, "executing the query", func(client *api.Client, args []string) error {
		opts := c.Query()
		opts.Near = *near
		out, _, err := client.PreparedQuery().Execute(args[0], opts)
		switch {
		case err != nil:
			return err
		case *asJSON:
			c.JSON(out, "    ")
		case len(out.Nodes) == 0:
			c.Fail("No instance of %s matches; \"consul explain %s\" says why", out.Service, shell.Args(args[0]+".query.consul"))
		default:
			rows := [][]string{{"Node", "ID", "Address", "Datacenter", "Status"}}
			for _, n := range out.Nodes {
				addr := net.JoinHostPort(cmp.Or(n.Service.Address, n.Node.Address), strconv.Itoa(n.Service.Port))
				rows = append(rows, []string{n.Node.Node, n.Service.ID, addr, out.Datacenter, n.Checks.AggregatedStatus()})
			}
			c.Table(rows)
		}
		return nil
	})
}

// checkWrite is dryrun.Gate.Check for the creation or update of a query.
func checkWrite(gate *dryrun.Gate, client *api.Client, def *api.PreparedQueryDefinition) (proceed bool, err error) {
	change := &preview.Query{ID: def.ID}
	if err := dryrun.Convert(def, &change.Put); err != nil {
		return false, err
	}
	return gate.Check(client.Raw(), preview.Change{Query: change})
}

// findQuery returns the query with exactly this name or ID. Templates are not matched by prefix, so
// a mistyped name cannot delete the wrong query.
func findQuery(c *command.Command, client *api.Client, name string) (*query.Query, error) {
	if name == "" {
		return nil, errors.New("the name of the prepared query is empty: select a query without a name by its ID")
	}
	// Only management tokens can list unnamed queries, but any token can read one by ID.
	for _, path := range []string{"/v1/query", "/v1/query/" + name} {
		var list []*query.Query
		_, err := client.Raw().Query(path, &list, c.Query())
		if err != nil && !strings.Contains(err.Error(), "Query not found") {
			return nil, err
		}
		for _, q := range list {
			if catalog.EqualFold(q.ID, name) || catalog.EqualFold(q.Name, name) {
				return q, nil
			}
		}
	}
	return nil, fmt.Errorf("there is no query %q, or the token may not read it; see \"consul query list\"", name)
}

// loadQuery reads and validates a definition. Unlike the HTTP API it rejects unknown fields.
func loadQuery(c *command.Command, file string) (*api.PreparedQueryDefinition, error) {
	var text []byte
	var err error
	if file == "-" {
		file = "stdin"
		text, err = hclconf.Read(file, c.In)
	} else {
		text, err = hclconf.ReadFile(file)
	}
	if err != nil {
		return nil, err
	}
	root, err := hclconf.Parse(file, text)
	if err != nil {
		return nil, err
	}
	var q struct {
		query.Query `hcl:",inline"`
		_           struct{} `hcl:"CreateIndex"` // ignored; present in the output of "query read"
		_           struct{} `hcl:"ModifyIndex"`
	}
	if _, err := hclconf.Decode(root, &q, hclconf.Options{Loose: true}); err != nil {
		return nil, err
	}
	if err := q.Validate(); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if q.Token == "<hidden>" {
		return nil, fmt.Errorf("%s: Token is the placeholder %s: write the secret, or read the query with acl:write", file, q.Token)
	}
	if text, err = json.Marshal(q.Query); err != nil {
		return nil, err
	}
	def := new(api.PreparedQueryDefinition)
	return def, json.Unmarshal(text, def)
}
