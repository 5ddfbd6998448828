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

// Explain prints where connections from args[0] to args[1] go, and which intentions decide them.
func Explain(c *command.Command, client *api.Client, args []string) error {
	const failed = "Error explaining which intention applies to the connection: %s"
	names, err := serviceNames(args)
	if err != nil {
		return command.Failure(failed, err)
	}
	route := routeOf(c, client, names)
	offline := route != nil && route.Stale
	targets := reached(c, route, names[1])
	for n, t := range targets {
		if t.Decision != nil || t.Service == "" {
			continue
		}
		d, err := decide(c, client, [2]string{names[0], t.Service})
		if err == nil {
			targets[n].Decision = &d
		} else if !offline && len(targets) == 1 {
			return command.Failure(failed, err)
		}
	}
	c.Result(targets)
	if len(targets) > 1 {
		c.Say("%s leads to %d services. The intentions of each decide about its share of the connections.\n", names[1], len(targets))
	}
	for n, t := range targets {
		pair := names[0] + " => " + names[1]
		if !strings.EqualFold(t.Service, names[1]) {
			pair += ", which leads to " + cmp.Or(t.Service, "a service that the token may not read")
		}
		if n > 0 {
			c.Say("")
		}
		explainDecision(c, pair, names[0], t)
	}
	if route != nil {
		explainRoute(c, route)
	}
	for _, t := range targets {
		if !offline && t.Service != "" {
			explainInstances(c, client, t.Service, route == nil && len(targets) == 1)
		}
	}
	if route == nil && len(targets) > 1 {
		explainShares(c, names[1], nil)
	}
	explainProxy(c, client, names[0], names[1])
	return nil
}

// explainDecision prints the intentions that decide connections from source to a target.
func explainDecision(c *command.Command, pair, source string, t proxy.ExplainedTarget) {
	d := t.Decision
	if d == nil {
		c.Say("Unknown: %s\nReason: its intentions cannot be read here; the destination's proxy decides, and its log says how", pair)
		return
	}
	c.Say("%s: %s", verdict(d.Allowed), pair)
	c.Say("Reason: %s", d.Why())
	if len(d.Intentions) > 0 {
		rows := [][]string{{"Decides", "Intention", "Precedence", "Description"}}
		for _, i := range d.Intentions {
			rows = append(rows, []string{"no", i.String(), fmt.Sprint(i.Precedence), i.Description})
		}
		rows[1][0] = "yes"
		c.Say("")
		c.Table(rows)
	}
	if !d.Allowed {
		c.Say("\nTo allow it, give the source %q the action allow in the service-intentions entry %q.", source, t.Service)
	}
}

// explainInstances prints the instances of service that accept mesh connections, and optionally their shares.
func explainInstances(c *command.Command, client *api.Client, service string, shares bool) {
	all, _, err := client.Health().Connect(service, "", false, c.Query())
	if err == nil && shares {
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
				p.Open, p.Errors, command.ByteSize(p.Sent), command.ByteSize(p.Received))
			if p.LastError != "" {
				c.Say("    last error: %s", p.LastError)
			}
		}
	}
}
