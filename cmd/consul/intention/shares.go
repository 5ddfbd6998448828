package intention

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
)

// share is an instance with the fraction of the connections that it receives.
type share struct {
	api.ServiceEntry
	Share float64
}

// sharesOf asks the agent which fraction of a service's connections each instance receives.
func sharesOf(c *command.Command, service string) (shares []share, err error) {
	client, err := c.Open()
	if err != nil {
		c.Report(err) // the explanation goes on without the shares
		return nil, nil
	}
	ctx := command.WithParameters(context.Background(), url.Values{"steered": {""}})
	_, err = client.Raw().Query("/v1/health/connect/"+service, &shares, c.Query().WithContext(ctx))
	return shares, err
}

// explainShares prints each instance's traffic share. It prints nothing if the connections are spread evenly over the service's
// passing and warning instances.
func explainShares(c *command.Command, service string, all []*api.ServiceEntry) {
	const mostShown = 10
	shares, err := sharesOf(c, service)
	if err != nil {
		c.Say("\nThe shares of the instances could not be read: %s", err)
		return
	}
	if len(shares) == 0 || shares[0].Share == 0 { // Consul ignores ?steered
		return
	}
	name := func(e *api.ServiceEntry) string {
		return fmt.Sprintf("%s on %s in %s", e.Service.ID, e.Node.Node, e.Node.Datacenter)
	}
	usable := map[string]bool{}
	for _, e := range all {
		if status := e.Checks.AggregatedStatus(); status == api.HealthPassing || status == api.HealthWarning {
			usable[name(e)] = true
		}
	}
	even := len(shares) == len(usable)
	var parts []string
	for _, s := range shares {
		even = even && usable[name(&s.ServiceEntry)] && s.Service.Weights == shares[0].Service.Weights
		parts = append(parts, fmt.Sprintf("%.3g%% to %s", 100*s.Share, name(&s.ServiceEntry)))
	}
	if len(parts) > mostShown {
		parts = append(parts[:mostShown], fmt.Sprintf("the rest to %d more", len(parts)-mostShown))
	}
	if !even {
		c.Say("\nWeights, a resolver, a traffic policy or a drain steer the connections: %s.", strings.Join(parts, ", "))
	}
}
