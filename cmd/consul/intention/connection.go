package intention

import (
	"cmp"
	"fmt"
	"net"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/mesh/proxy"
	"consul.internal/model/catalog"
)

// explainInstances prints the instances of service that accept mesh connections.
func explainInstances(c *command.Command, client *api.Client, service string) {
	all, _, err := client.Health().Connect(service, "", false, c.Query())
	if err == nil {
		defer explainShares(c, service, all)
	}
	switch {
	case err != nil:
		c.Say("\nThe instances of %s could not be read: %s", service, err)
		return
	case len(all) == 0:
		c.Say("\n%s has no sidecar or native instance in this datacenter that the token may read.", service)
		return
	}
	rows := [][]string{{"Node", "Instance", "Address", "Virtual", "Status"}}
	for _, i := range all {
		status := i.Checks.AggregatedStatus()
		for _, check := range i.Checks {
			if check.Status != api.HealthPassing {
				status += fmt.Sprintf(" (%s)", check.Name)
			}
		}
		at := net.JoinHostPort(cmp.Or(i.Service.Address, i.Node.Address), fmt.Sprint(i.Service.Port))
		rows = append(rows, []string{i.Node.Node, i.Service.ID, at, i.Service.TaggedAddresses[catalog.TaggedVirtual].Address, status})
	}
	c.Say("")
	c.Table(rows)
}

// explainProxy prints the built-in proxy's status for connections from source to destination, if
// the token may read it.
func explainProxy(c *command.Command, client *api.Client, source, destination string) {
	var status *proxy.Status
	if _, err := client.Raw().Query("/v1/internal/connect/proxy", &status, nil); err != nil || status == nil {
		return
	}
	c.Say("\nThe proxy of this agent (redirect of virtual addresses: %s)", status.Names)
	for _, s := range status.Sidecars {
		calls := strings.EqualFold(s.Service, source)
		switch {
		case calls && s.Unit+s.User == "":
			c.Say("  %s has neither connect.unit nor connect.user: it connects by upstreams only", s.Service)
		case calls:
			c.Say("  %s is unit %s, user %s", s.Service, cmp.Or(s.Unit, "none"), cmp.Or(s.User, "none"))
		case !strings.EqualFold(s.Service, destination):
			continue
		}
		for _, problem := range s.Problems {
			c.Say("  %s: %s", s.ID, problem)
		}
	}
	for _, p := range status.Traffic {
		if strings.EqualFold(p.Source, source) && strings.EqualFold(p.Destination, destination) {
			c.Say("  %s: %d connections, %d open, %d errors, %s sent, %s received", p.Side, p.Connections,
				p.Open, p.Errors, command.ByteSize(int(p.Sent)), command.ByteSize(int(p.Received)))
			if p.LastError != "" {
				c.Say("    last error: %s", p.LastError)
			}
		}
	}
}
