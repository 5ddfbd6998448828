package intention

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/mesh/proxy"
	"consul.internal/model/intention"
)

// routeOf asks the agent's proxy where it sends connections from names[0] to names[1]. It returns nil if the agent has no proxy, if
// the token may not read the route, or if the command asks about another datacenter.
func routeOf(c *command.Command, client *api.Client, names [2]string) (route *proxy.Explanation) {
	if names[1] == intention.Wildcard || c.Query().Datacenter != "" {
		return nil
	}
	if _, err := client.Raw().Query("/v1/internal/connect/route/"+names[0]+"/"+names[1], &route, nil); err != nil {
		return nil
	}
	return route
}

// reached returns the services that receive the connections addressed to destination, as one target each. It takes them from route
// or, if route is nil, from the agent's traffic shares. If no service receives traffic, it falls back to the route's first target,
// and then to destination.
func reached(c *command.Command, route *proxy.Explanation, destination string) (targets []proxy.ExplainedTarget) {
	var all []proxy.ExplainedTarget
	if route != nil {
		all = route.Targets
	} else if destination != intention.Wildcard {
		shares, _ := sharesOf(c, destination) // explainShares reports the error
		for _, s := range shares {
			t := proxy.ExplainedTarget{Service: s.Service.Service, Share: s.Share}
			if p := s.Service.Proxy; p != nil && p.DestinationServiceName != "" {
				t.Service = p.DestinationServiceName
			}
			all = append(all, t)
		}
	}
	for _, t := range all {
		listed := slices.ContainsFunc(targets, func(o proxy.ExplainedTarget) bool { return strings.EqualFold(o.Service, t.Service) })
		if t.Share > 0 && !listed {
			targets = append(targets, t)
		}
	}
	switch {
	case targets != nil:
		return targets
	case route != nil && len(all) > 0:
		return all[:1]
	}
	return []proxy.ExplainedTarget{{Service: destination}}
}

// explainRoute prints where the proxy sends connections.
func explainRoute(c *command.Command, route *proxy.Explanation) {
	by := ""
	if len(route.Rules) > 0 {
		by = " (by " + strings.Join(route.Rules, ", ") + ")"
	}
	c.Say("\nWhere the proxy of this agent sends new connections%s:", by)
	rows := [][]string{{"Share", "Datacenter", "Service", "Subset", "Node", "Instance", "Address", "Level"}}
	var notes []string
	for _, t := range route.Targets {
		row := func(share float64, rest ...string) {
			rows = append(rows, append([]string{fmt.Sprintf("%.3g%%", 100*share), cmp.Or(t.Datacenter, "-"),
				cmp.Or(t.Service, "(hidden by ACLs)"), cmp.Or(t.Subset, "-")}, rest...))
		}
		if len(t.Instances) == 0 {
			row(t.Share, "-", "-", "-", "no healthy instance that the token may read")
		}
		for _, i := range t.Instances {
			row(i.Share, i.Node, i.ID, i.Address, i.State)
		}
		note := fmt.Sprintf("The instances of %s get connections by %s.", t.Service, t.Balance)
		if slices.Contains(route.Rules, "LoadBalancer") && t.Service != "" && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	c.Table(rows)
	for _, note := range notes {
		c.Say("%s", note)
	}
	if route.Error != "" {
		c.Say("Connections are refused: %s", route.Error)
	}
	if route.Stale {
		c.Say("This is what the proxy knew last, because a datacenter's servers do not answer.")
	}
}
