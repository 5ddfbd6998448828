package services

import (
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/await"
	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/internal/shell"
	"consul.internal/model/arrival"
	"consul.internal/model/preview"
)

// Check IDs that mark maintenance.
const (
	nodeMaintenance    = "_node_maintenance"
	serviceMaintenance = "_service_maintenance:"
)

func maintCommand(a *command.App) *command.Command {
	c := a.New("consul maint [options]", "Controls node or service maintenance mode",
		`Enables or disables maintenance mode for this agent's node or one of its services.
Anything in maintenance is omitted from DNS and reported as critical over HTTP, even
after a restart. With neither -enable nor -disable, lists what is in maintenance.

    $ consul maint -enable -reason="disk is being replaced"
    $ consul maint -disable -service=web-1

With -enable -wait, the exit code says whether the maintenance has arrived.
`+await.ExitCodes).WithClient(false).WithResult()
	enable := c.Flags.Bool("enable", false, "Enable maintenance mode for the node, or for -service.")
	disable := c.Flags.Bool("disable", false, "Disable maintenance mode for the node, or for -service.")
	c.ExclusiveUnless("wait", "format", "enable")
	c.Exclusive("format", "disable")
	reason := c.Flags.String("reason", "", "Reason, which appears in the notes of the maintenance check. Only with -enable.")
	service := c.Flags.String("service", "", "ID of a service of this agent, instead of the node.")
	gate := dryrun.ForNames(c)
	c.Requires("dry-run", "enable", "disable")
	waiter := await.NewOptional(c)
	c.Requires("wait", "enable")
	c.Narrowing("service")
	c.NonEmpty("service")
	c.ForArgument = func(word string) string {
		return "The command acts on the node of the agent that it talks to. For one of its services, use -service=" + shell.Word(word) + "."
	}
	c.Do = func(args []string) error {
		if err := command.NoArguments(args); err != nil {
			return err
		}
		switch {
		case *enable && *disable:
			return command.Failure("Only one of -enable or -disable may be provided")
		case *reason != "" && !*enable:
			return command.Failure("-reason can only be given with -enable")
		case *service != "" && !*enable && !*disable:
			return command.Failure("-service requires either -enable or -disable")
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		if !*enable && !*disable {
			return listMaintenance(c, client)
		}
		change := &preview.Maintenance{Instance: preview.Instance{ServiceID: *service}, Enable: *enable}
		if proceed, err := gate.Check(client.Raw(), preview.Change{Maintenance: change}); !proceed {
			return err
		}
		if waiter.Wanted {
			return enableAndWait(c, waiter, client, *service, *reason)
		}
		return setMaintenance(c, client, *enable, *service, *reason)
	}
	return c
}

func enableAndWait(c *command.Command, waiter *await.Waiter, client *api.Client, service, reason string) error {
	path, again := arrival.MaintenancePath, waiter.Again("consul", "maint", "-enable", "-wait")
	if service != "" {
		path, again = path+"/"+service, append(again, "-service="+service)
	}
	if err := waiter.Check(client, path, ""); err != nil {
		return err
	}
	if err := setMaintenance(c, client, true, service, reason); err != nil {
		return err
	}
	r, err := waiter.Wait(client, path, "")
	if err != nil {
		return err
	}
	c.Result(struct{ Arrival *arrival.Report }{r.Report})
	r.Show(c, "The maintenance stays. To wait again: "+again.String())
	return r.Exit()
}

func setMaintenance(c *command.Command, client *api.Client, enable bool, service, reason string) error {
	agent, state, verb := client.Agent(), "disabled", "disabling"
	if enable {
		state, verb = "enabled", "enabling"
	}
	var err error
	switch {
	case enable && service != "":
		err = agent.EnableServiceMaintenance(service, reason)
	case enable:
		err = agent.EnableNodeMaintenance(reason)
	case service != "":
		err = agent.DisableServiceMaintenance(service)
	default:
		err = agent.DisableNodeMaintenance()
	}
	what := "node"
	if service != "" {
		what = "service"
	}
	switch {
	case err != nil:
		return command.Failure("Error %s %s maintenance: %s", verb, what, err)
	case c.WantsJSON():
	case service != "":
		c.Say("Service maintenance is now %s for %q", state, service)
	default:
		c.Say("Node maintenance is now %s", state)
	}
	return nil
}

// listMaintenance prints the node and the services that are in maintenance.
func listMaintenance(c *command.Command, client *api.Client) error {
	name, err := client.Agent().NodeName()
	if err != nil {
		return command.Failure("Error querying Consul agent: %s", err)
	}
	checks, err := client.Agent().Checks()
	if err != nil {
		return command.Failure("Error reading the agent's checks: %s", err)
	}
	maps.DeleteFunc(checks, func(id string, _ *api.AgentCheck) bool {
		return id != nodeMaintenance && !strings.HasPrefix(id, serviceMaintenance)
	})
	c.Result(checks)
	between := ""
	if check, ok := checks[nodeMaintenance]; ok {
		c.Say("Node:\n  Name:   %s\n  Reason: %s", name, check.Notes)
		between = "\n"
	}
	for _, id := range slices.Sorted(maps.Keys(checks)) {
		if strings.HasPrefix(id, serviceMaintenance) {
			c.Say(between+"Service:\n  ID:     %s\n  Reason: %s", checks[id].ServiceID, checks[id].Notes)
			between = "\n"
		}
	}
	return nil
}
