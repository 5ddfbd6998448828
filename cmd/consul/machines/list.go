package machines

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/trust"
)

func list[V any](c *command.Command, client *api.Client, kind string) ([]V, error) {
	var objects []struct{ Value V }
	if _, err := client.Raw().Query("/v1/"+kind, &objects, c.Query()); err != nil {
		return nil, failure("listing the "+kind, err)
	}
	values := make([]V, len(objects))
	for i, o := range objects {
		values[i] = o.Value
	}
	return values, nil
}

func machinesCommand(a *command.App) *command.Command {
	c := a.New("consul machines [options]", "Lists the enrolled machines",
		`Lists the enrolled servers of all sites, and the client agents of one datacenter. It needs
operator:read. "Agent Token" is the accessor ID of the agent's token. "consul allow"
changes the services that this token may register.

"State" is up, maintenance, down, or absent if the agent has left or has never started. It is
unknown if the machine's datacenter does not answer, or if your token lacks node:read.`).WithClient(true)
	asJSON := c.JSONFormat()
	return c.DoWithClient(func(client *api.Client) error {
		all, err := list[trust.Machine](c, client, trust.KindMachines)
		if err != nil {
			return err
		}
		slices.SortFunc(all, func(a, b trust.Machine) int {
			return cmp.Or(cmp.Compare(a.Site.Datacenter, b.Site.Datacenter), cmp.Compare(a.Name, b.Name))
		})
		if *asJSON {
			readServices(c, client, all)
			return c.JSON(all, "    ")
		}
		health := readHealth(client, all)
		rows := [][]string{{"Node", "DC", "Type", "Enrolled", "Invitation", "Agent Token", "State"}}
		for _, m := range all {
			kind := "client"
			if m.Server {
				kind = "server"
			}
			if m.Site.Branch {
				kind = "branch-" + kind
			}
			rows = append(rows, []string{
				m.Name, m.Site.Datacenter, kind, m.Enrolled.Format(time.DateOnly), cmp.Or(m.Invitation, "-"), m.Accessors.Agent,
				health[m.Site.Datacenter].state(m.Name),
			})
		}
		c.Table(rows)
		if len(all) > 0 && all[0].Site.Datacenter != all[len(all)-1].Site.Datacenter {
			c.Fail("The list contains the client agents of only one datacenter. For those of another, use -datacenter=NAME.")
		}
		return nil
	})
}

func invitationsCommand(a *command.App) *command.Command {
	c := a.New("consul invite list [options]", "Lists the open invitations",
		`Lists the invitations of a datacenter that can still be used, without their secrets. Those
for new sites are in the primary datacenter. It needs operator:read.`).WithClient(true).WithResult()
	return c.DoWithClient(func(client *api.Client) error {
		all, err := list[trust.Invitation](c, client, trust.KindInvitations)
		if err != nil {
			return err
		}
		machines, err := list[*trust.Machine](c, client, trust.KindMachines)
		if err != nil {
			return err
		}
		usages := trust.Of(machines...).Usages()
		rows := [][]string{{"ID", "Role", "DC", "Used", "Expires", "Node", "Services"}}
		type listEntry struct {
			ID   string
			Used int
			trust.Invitation
		}
		var open []listEntry
		for _, i := range all {
			if used := max(i.Used, usages[i.ID()].Machines); used < i.Uses {
				open = append(open, listEntry{i.ID(), used, i})
				rows = append(rows, []string{
					i.ID(), string(i.Role), i.Site.Datacenter, fmt.Sprintf("%d/%d", used, i.Uses), i.Expires.Format(time.RFC3339),
					cmp.Or(i.Node, "-"), cmp.Or(strings.Join(i.Services, ","), "-"),
				})
			}
		}
		c.Result(open)
		c.Table(rows)
		return nil
	})
}
