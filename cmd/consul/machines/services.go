package machines

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/consul/api"
	"golang.org/x/sync/errgroup"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/trust"
)

// readServices fills in the services of the servers of other sites, which only their own datacenters know.
func readServices(c *command.Command, client *api.Client, machines []trust.Machine) {
	servers := map[string][]*trust.Machine{} // by datacenter
	for i, m := range machines {
		if m.Server && len(m.Services) == 0 {
			servers[m.Site.Datacenter] = append(servers[m.Site.Datacenter], &machines[i])
		}
	}
	datacenters := slices.Sorted(maps.Keys(servers))
	failures := make([]error, len(datacenters))
	var readers errgroup.Group
	readers.SetLimit(healthReaders)
	for i, dc := range datacenters {
		readers.Go(func() error {
			failures[i] = readServicesIn(client, dc, servers[dc])
			return nil
		})
	}
	_ = readers.Wait() // the errors are in failures
	for i, err := range failures {
		if err != nil {
			c.Fail("Warning: the services of the servers in %s are left out: %s", datacenters[i], err)
		}
	}
}

func readServicesIn(client *api.Client, datacenter string, servers []*trust.Machine) error {
	ctx, cancel := context.WithTimeout(context.Background(), healthTimeout)
	defer cancel()
	var records []struct{ Value trust.Machine }
	options := &api.QueryOptions{Datacenter: datacenter, AllowStale: true}
	_, err := client.Raw().Query("/v1/"+trust.KindMachines, &records, options.WithContext(ctx))
	for _, record := range records {
		for _, m := range servers {
			if m.ID() == record.Value.ID() {
				m.Services = record.Value.Services
			}
		}
	}
	return err
}
