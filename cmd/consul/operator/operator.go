package operator

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

func operatorCommand(a *command.App) *command.Command {
	return a.Parent("consul operator <subcommand> [options]", "Manages raft and autopilot, and shows usage",
		`Manages the servers of the raft cluster and autopilot, and shows the size of the
catalog. Read the help of a subcommand before you use it: removing the wrong server
can stop the whole cluster.`)
}

func operatorRaftCommand(a *command.App) *command.Command {
	return a.Parent("consul operator raft <subcommand> [options]", "Manages the servers of the raft cluster",
		`Lists the servers of the raft cluster, removes one that will not return, and
transfers leadership.

    $ consul operator raft list-peers`)
}

func raftListPeersCommand(a *command.App) *command.Command {
	c := a.New("consul operator raft list-peers [options]", "Lists the servers of the raft cluster",
		"Lists the servers of the raft cluster, which of them is the leader, and how far the\nothers are behind. "+
			"If there is no leader, use -stale.").WithClient(true).WithResult()
	return c.DoWithClient(func(client *api.Client) error {
		conf, err := client.Operator().RaftGetConfiguration(c.Query())
		if err != nil {
			return command.AdviseNoLeader(command.Failure("Error getting peers: Failed to retrieve raft configuration: %v", err))
		}
		c.Result(conf)
		defer c.WarnOfClusters(client)
		var leader uint64
		hasLeader, stale := false, c.Query().AllowStale
		for _, s := range conf.Servers {
			if s.Leader {
				leader, hasLeader = s.LastIndex, true
			}
		}
		var statuses map[string]string
		if stale {
			statuses = poolStatuses(client)
		}
		rows := [][]string{{"Node", "ID", "Address", "State", "Voter", "RaftProtocol", "Commit Index", "Trails Leader By"}}
		for _, s := range conf.Servers {
			state, index, trails := "follower", strconv.FormatUint(s.LastIndex, 10), "-"
			if stale {
				state = staleState(s, statuses[s.ID], hasLeader)
			}
			if !hasLeader && s.LastIndex == 0 {
				index = "-" // only a leader knows the other servers' log indexes
			}
			switch {
			case s.Leader:
				state = "leader"
			case leader >= s.LastIndex && leader > 0:
				trails = commits(leader - s.LastIndex)
			}
			rows = append(rows, []string{
				s.Node, s.ID, s.Address, state, strconv.FormatBool(s.Voter), cmp.Or(s.ProtocolVersion, "<=1"), index, trails,
			})
		}
		c.Table(rows)
		if !hasLeader {
			c.Fail("The cluster has no leader, so the State column shows each server's status in the gossip pool. " +
				"docs/guides/recovery.md has the next steps.")
		}
		return nil
	})
}

func commits(n uint64) string {
	if n == 1 {
		return "1 commit"
	}
	return fmt.Sprintf("%d commits", n)
}

func raftRemovePeerCommand(a *command.App) *command.Command {
	c := a.New("consul operator raft remove-peer [options]", "Removes a server from the raft cluster",
		`Removes a server that will not return but is still in the raft cluster. If "consul
members" still lists it, use "consul force-leave" instead.`).WithClient(true)
	address := c.Flags.String("address", "", "Address (IP:port) of the server, as list-peers shows it.")
	id := c.Flags.String("id", "", "ID of the server.")
	c.Narrowing("address", "id", "datacenter")
	return c.DoWithClient(func(client *api.Client) error {
		w := c.Write()
		var err error
		kind, name := "address", *address
		switch {
		case *address == "" && *id == "":
			err = fmt.Errorf("an address or id is required for the peer to remove")
		case *address != "" && *id != "":
			err = fmt.Errorf("cannot give both an address and id: use either -address or -id")
		case *address != "":
			err = client.Operator().RaftRemovePeerByAddress(*address, w)
		default:
			kind, name = "id", *id
			err = client.Operator().RaftRemovePeerByID(*id, w)
		}
		if err != nil {
			return command.AdviseNoLeader(command.Failure("Error removing peer: %v", err))
		}
		c.Say("Removed peer with %s %q", kind, name)
		return nil
	})
}

func raftTransferLeaderCommand(a *command.App) *command.Command {
	c := a.New("consul operator raft transfer-leader [options]", "Makes another server the leader",
		"Transfers leadership to the server given by -id, or else to one that is up to date.").WithClient(true)
	id := c.Flags.String("id", "", "ID of the new leader.")
	return c.DoWithClient(func(client *api.Client) error {
		out, err := client.Operator().RaftLeaderTransfer(*id, c.Query())
		if err == nil && !out.Success {
			err = fmt.Errorf("because the leader refused to transfer leadership: check the -id and the servers' health")
		}
		if err != nil {
			return command.AdviseNoLeader(command.Failure("Error transfering leadership: Failed to transfer leadership %v", err))
		}
		c.Say("Success")
		return nil
	})
}

func operatorUsageCommand(a *command.App) *command.Command {
	return a.Parent("consul operator usage <subcommand> [options]", "Shows the size of the catalog",
		"Shows the number of nodes, services and instances.\n\n    $ consul operator usage instances -all-datacenters")
}

func usageInstancesCommand(a *command.App) *command.Command {
	c := a.New("consul operator usage instances [options]", "Shows the number of service instances",
		"Shows the number of nodes, services and service instances.").WithClient(true).WithResult()
	all := c.Flags.Bool("all-datacenters", false, "Show all datacenters, not only the agent's.")
	billable := c.Flags.Bool("billable", false, "Only ordinary services, excluding mesh components and the consul service.")
	connect := c.Flags.Bool("connect", false, "Only service mesh instances.")
	return c.DoWithClient(func(client *api.Client) error {
		if *billable && *connect {
			return command.Failure("Cannot specify both -billable and -connect")
		}
		q := c.Query()
		q.Global = *all
		usage, _, err := client.Operator().Usage(q)
		if err != nil {
			return command.Failure("Error reading the numbers of nodes and services: %s", err)
		}
		c.Result(usage)
		if !*connect {
			billableUsage(c, usage.Usage)
		}
		if !*billable && !*connect {
			c.Say("")
			nodeUsage(c, usage.Usage)
		}
		if !*billable {
			if !*connect {
				c.Say("")
			}
			connectUsage(c, usage.Usage)
		}
		return nil
	})
}

func billableUsage(c *command.Command, usage map[string]api.ServiceUsage) {
	services, instances := 0, 0
	rows := [][]string{{"Datacenter", "Services", "Service instances"}}
	var lines []string
	for _, dc := range slices.Sorted(maps.Keys(usage)) {
		u := usage[dc]
		services += u.Services
		instances += u.BillableServiceInstances
		lines = append(lines, fmt.Sprintf("%s Billable Service Instances: %d", dc, u.BillableServiceInstances))
		rows = append(rows, []string{dc, strconv.Itoa(u.Services), strconv.Itoa(u.BillableServiceInstances)})
	}
	c.Say("Billable Service Instances Total: %d", instances)
	for _, l := range lines {
		c.Say("%s", l)
	}
	c.Say("\nBillable Services")
	c.Table(append(rows, []string{"", "", ""}, []string{"Total", strconv.Itoa(services), strconv.Itoa(instances)}))
}

func nodeUsage(c *command.Command, usage map[string]api.ServiceUsage) {
	total := 0
	rows := [][]string{{"Datacenter", "Count"}}
	for _, dc := range slices.Sorted(maps.Keys(usage)) {
		total += usage[dc].Nodes
		rows = append(rows, []string{dc, strconv.Itoa(usage[dc].Nodes)})
	}
	c.Say("Nodes")
	c.Table(append(rows, []string{"", ""}, []string{"Total", strconv.Itoa(total)}))
}

func connectUsage(c *command.Command, usage map[string]api.ServiceUsage) {
	total := 0
	rows := [][]string{{"Datacenter", "Type", "Service instances"}}
	for _, dc := range slices.Sorted(maps.Keys(usage)) {
		counts := usage[dc].ConnectServiceInstances
		for _, kind := range slices.Sorted(maps.Keys(counts)) {
			total += counts[kind]
			rows = append(rows, []string{dc, kind, strconv.Itoa(counts[kind])})
		}
	}
	c.Say("Connect Services")
	c.Table(append(rows, []string{"", "", ""}, []string{"Total", "", strconv.Itoa(total)}))
}
