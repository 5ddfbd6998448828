package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

// shortID is the number of node ID characters shown without -detailed.
const shortID = 8

func catalogCommand(a *command.App) *command.Command {
	return a.Parent("consul catalog <subcommand> [options] [args]", "Shows the catalog",
		`Shows the nodes and services of a datacenter as its servers store them. Services
that an agent has just registered may appear a moment later.

    $ consul catalog datacenters
    $ consul catalog nodes -service=web
    $ consul catalog services -tags`)
}

func catalogDatacentersCommand(a *command.App) *command.Command {
	c := a.New("consul catalog datacenters [options]", "Lists the known datacenters",
		"Lists all known datacenters, nearest first.").WithClient(true).WithResult()
	return c.DoWithClient(func(client *api.Client) error {
		names, err := client.Catalog().Datacenters()
		if err != nil {
			return command.Failure("Error listing datacenters: %s", err)
		}
		c.Result(names)
		var rows [][]string
		for _, name := range names {
			rows = append(rows, []string{name})
		}
		c.Table(rows)
		return nil
	})
}

func catalogNodesCommand(a *command.App) *command.Command {
	c := a.New("consul catalog nodes [options]", "Lists the nodes of a datacenter",
		"Lists the nodes of a datacenter, optionally filtered by service or node metadata.").WithClient(true).WithResult()
	detailed := c.Flags.Bool("detailed", false, "Also show complete IDs, tagged addresses and metadata.")
	near := c.Flags.String("near", "", "Sort by round-trip time from this node; _agent is the agent that answers.")
	service := c.Flags.String("service", "", "Only nodes with this service.")
	filter := c.Flags.String("filter", "", "Filter expression, such as Meta.os == \"linux\".")
	var meta command.Map
	c.Flags.Var(&meta, "node-meta", "Only nodes with this metadata, key=value. May be repeated.")
	return c.DoWithClient(func(client *api.Client) error {
		q := c.Query()
		q.Near, q.NodeMeta, q.Filter = *near, meta, *filter
		nodes, err := listNodes(client, *service, q)
		if err != nil {
			return command.Failure("Error listing nodes: %s", err)
		}
		c.Result(nodes)
		if len(nodes) == 0 {
			c.Fail("No nodes match the given query - try expanding your search.")
			return nil
		}
		c.Table(nodeRows(nodes, *detailed))
		return nil
	})
}

// listNodes returns all nodes, or those with an instance of service.
func listNodes(client *api.Client, service string, q *api.QueryOptions) ([]*api.Node, error) {
	if service == "" {
		nodes, _, err := client.Catalog().Nodes(q)
		return nodes, err
	}
	list, _, err := client.Catalog().Service(service, "", q)
	if err != nil {
		return nil, err
	}
	var nodes []*api.Node
	seen := map[string]bool{}
	for _, s := range list {
		if !seen[s.Node] {
			seen[s.Node] = true
			nodes = append(nodes, &api.Node{
				ID: s.ID, Node: s.Node, Address: s.Address, Datacenter: s.Datacenter,
				TaggedAddresses: s.TaggedAddresses, Meta: s.NodeMeta,
			})
		}
	}
	return nodes, nil
}

func nodeRows(nodes []*api.Node, detailed bool) [][]string {
	rows := [][]string{{"Node", "ID", "Address", "DC"}}
	if detailed {
		rows[0] = append(rows[0], "TaggedAddresses", "Meta")
	}
	for _, n := range nodes {
		if detailed {
			rows = append(rows, []string{n.Node, n.ID, n.Address, n.Datacenter, pairs(n.TaggedAddresses), pairs(n.Meta)})
		} else {
			rows = append(rows, []string{n.Node, n.ID[:min(len(n.ID), shortID)], n.Address, n.Datacenter})
		}
	}
	return rows
}

func pairs(m map[string]string) string {
	var out []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, fmt.Sprintf("%s=%s", k, m[k]))
	}
	return strings.Join(out, ", ")
}

func catalogServicesCommand(a *command.App) *command.Command {
	c := a.New("consul catalog services [options]", "Lists the services of a datacenter",
		"Lists the service names in a datacenter, optionally filtered by node or node metadata.").WithClient(true).WithResult()
	node := c.Flags.String("node", "", "Only services on the node with this name or ID.")
	tags := c.Flags.Bool("tags", false, "Show the tags of each service.")
	filter := c.Flags.String("filter", "", "Filter expression, such as ServiceName == \"web\".")
	var meta command.Map
	c.Flags.Var(&meta, "node-meta", "Only services on nodes with this metadata, key=value. May be repeated.")
	return c.DoWithClient(func(client *api.Client) error {
		q := c.Query()
		q.NodeMeta, q.Filter = meta, *filter
		services, err := listServices(client, *node, q)
		if err != nil {
			return command.Failure("Error listing services: %s", err)
		}
		c.Result(services)
		if len(services) == 0 {
			c.Fail("No services match the given query - try expanding your search.")
			return nil
		}
		var rows [][]string
		for _, name := range slices.Sorted(maps.Keys(services)) {
			row := []string{name}
			if *tags {
				row = append(row, strings.Join(slices.Sorted(slices.Values(services[name])), ","))
			}
			rows = append(rows, row)
		}
		c.Table(rows)
		return nil
	})
}

// listServices returns each service's tags, keyed by service name.
func listServices(client *api.Client, node string, q *api.QueryOptions) (map[string][]string, error) {
	if node == "" {
		services, _, err := client.Catalog().Services(q)
		return services, err
	}
	of, _, err := client.Catalog().Node(node, q)
	if err != nil || of == nil {
		return nil, err
	}
	for k, v := range q.NodeMeta { // servers ignore the metadata filter when reading a single node
		if of.Node.Meta[k] != v {
			return nil, nil
		}
	}
	services := map[string][]string{}
	for _, s := range of.Services {
		list := services[s.Service]
		for _, t := range s.Tags {
			if !slices.Contains(list, t) {
				list = append(list, t)
			}
		}
		services[s.Service] = list
	}
	return services, nil
}
