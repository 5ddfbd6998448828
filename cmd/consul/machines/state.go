package machines

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/catalog"
	"consul.internal/model/lookups"
	"consul.internal/model/trust"
)

const (
	// healthTimeout limits how long a lost datacenter delays the list.
	healthTimeout = 3 * time.Second
	// healthReaders stays below the agent's limit on the connections of one client.
	healthReaders = 32
)

// siteHealth holds the node checks of one datacenter.
type siteHealth struct {
	checks   map[string][]*api.HealthCheck // by folded node name
	complete bool                          // the datacenter has answered, and ACLs have hidden nothing
}

// readHealth asks each datacenter of the machines for its node checks.
func readHealth(client *api.Client, machines []trust.Machine) map[string]*siteHealth {
	sites := map[string]*siteHealth{}
	slots := make(chan struct{}, healthReaders)
	var wg sync.WaitGroup
	for _, m := range machines {
		if sites[m.Site.Datacenter] != nil {
			continue
		}
		site := &siteHealth{checks: map[string][]*api.HealthCheck{}}
		sites[m.Site.Datacenter] = site
		slots <- struct{}{}
		wg.Go(func() {
			site.read(client, m.Site.Datacenter)
			<-slots
		})
	}
	wg.Wait()
	return sites
}

func (h *siteHealth) read(client *api.Client, datacenter string) {
	ctx, cancel := context.WithTimeout(context.Background(), healthTimeout)
	defer cancel()
	// The read needs a leader, because only a leader marks nodes as failed.
	options := &api.QueryOptions{Datacenter: datacenter, Filter: lookups.OnlyNodeStates}
	checks, meta, err := client.Health().State(api.HealthAny, options.WithContext(ctx))
	if err != nil {
		return // the states are unknown
	}
	h.complete = len(checks) > 0 && !meta.ResultsFilteredByACLs
	for _, check := range checks {
		node := catalog.Fold(check.Node)
		h.checks[node] = append(h.checks[node], check)
	}
}

// state returns the word for a node in the column "State".
func (h *siteHealth) state(node string) string {
	var alive, maintenance bool
	for _, check := range h.checks[catalog.Fold(node)] {
		switch check.CheckID {
		case catalog.SerfHealth:
			if check.Status == api.HealthCritical {
				return "down"
			}
			alive = true
		case catalog.NodeMaintenance:
			maintenance = true
		}
	}
	switch {
	case maintenance:
		return "maintenance"
	case alive:
		return "up"
	case h.complete:
		return "absent"
	}
	return "unknown"
}
