package members

import (
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

func rttCommand(a *command.App) *command.Command {
	c := a.New("consul rtt [options] node1 [node2]", "Estimates the round-trip time between two nodes",
		`Estimates the network's round-trip time between two nodes from their gossip
coordinates. The second node is the agent's own by default.`).WithClient(false).WithResult()
	wan := c.Flags.Bool("wan", false, "The nodes are servers of any datacenter, written as NODE.DATACENTER.")
	c.Do = func(args []string) error {
		if len(args) != 1 && len(args) != 2 {
			return c.UsageError("One or two node names must be specified")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		if len(args) == 1 {
			own, err := agentNodeName(client, *wan)
			if err != nil {
				return err
			}
			args = []string{args[0], own}
		}
		coords, kind, err := coordinates(client, *wan)
		if err != nil {
			return command.Failure("Error reading the network coordinates of the nodes: %s", err)
		}
		for _, name := range args {
			switch {
			case *wan && !strings.Contains(name, "."):
				return command.Failure("Node names must be specified as <node name>.<datacenter> with -wan, but %q is not", name)
			case len(coords[name]) == 0:
				return command.Failure("Could not find a coordinate for node %q", name)
			}
		}
		for area, x := range coords[args[0]] {
			y := coords[args[1]][area]
			if y == nil || x.Coord == nil || y.Coord == nil || !x.Coord.IsCompatibleWith(y.Coord) {
				continue
			}
			ms := x.Coord.DistanceTo(y.Coord).Seconds() * 1000
			c.Result(struct{ Milliseconds float64 }{ms})
			c.Say("Estimated %s <-> %s rtt: %.3f ms (using %s coordinates)", args[0], args[1], ms, kind)
			return nil
		}
		return command.Failure("Could not find a common coordinate for nodes %q and %q: "+
			"they are in different network segments, or their coordinates are incompatible", args[0], args[1])
	}
	return c
}

// agentNodeName returns the agent's node name, suffixed with its datacenter if wan is true.
func agentNodeName(client *api.Client, wan bool) (string, error) {
	self, err := client.Agent().Self()
	if err != nil {
		return "", command.Failure("Unable to look up the agent's info: %s", err)
	}
	name, _ := self["Config"]["NodeName"].(string)
	if wan {
		dc, _ := self["Config"]["Datacenter"].(string)
		name += "." + dc
	}
	return name, nil
}

// coordinates returns the coordinates of all nodes by name and area. Only coordinates in
// the same area can be compared.
func coordinates(client *api.Client, wan bool) (map[string]map[string]*api.CoordinateEntry, string, error) {
	out := map[string]map[string]*api.CoordinateEntry{}
	add := func(name, area string, e *api.CoordinateEntry) {
		if out[name] == nil {
			out[name] = map[string]*api.CoordinateEntry{}
		}
		out[name][area] = e
	}
	if !wan {
		entries, _, err := client.Coordinate().Nodes(nil)
		for _, e := range entries {
			add(e.Node, e.Segment, e)
		}
		return out, "LAN", err
	}
	dcs, err := client.Coordinate().Datacenters()
	for _, dc := range dcs {
		for i := range dc.Coordinates {
			e := &dc.Coordinates[i]
			name := e.Node
			if suffix := "." + dc.Datacenter; !strings.HasSuffix(name, suffix) {
				name += suffix
			}
			add(name, dc.AreaID, e)
		}
	}
	return out, "WAN", err
}
