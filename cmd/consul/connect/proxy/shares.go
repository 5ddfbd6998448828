package proxy

import (
	"cmp"
	"context"
	"net/url"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// sharesWait is how long a connection waits for the first lookup of a service's traffic shares. It is short enough to leave time
// for the connection's other lookups.
const sharesWait = time.Second

// shares returns the traffic share of each instance of a service; it implements proxy.Deps.Shares. It returns nil if the agent
// answers with an error or does not support ?steered. The proxy then falls back to the result of Endpoints.
func (s *source) shares(ctx context.Context, datacenter, service string) []steer.Share {
	ctx, cancel := context.WithTimeout(ctx, sharesWait)
	defer cancel()
	key := "shares/" + datacenter + "/" + service
	list, _ := watched(ctx, s, key, func(q *api.QueryOptions) (*[]steer.Share, *api.QueryMeta, error) {
		var entries []struct {
			catalog.Instance
			Share float64
		}
		q = q.WithContext(command.WithParameters(q.Context(), url.Values{"steered": {""}}))
		q.Datacenter = datacenter
		meta, err := s.client.Raw().Query("/v1/health/connect/"+service, &entries, q)
		var out []steer.Share
		for _, e := range entries {
			if e.Share > 0 && e.Node != nil && e.Service != nil {
				name := catalog.Fold(cmp.Or(e.Service.Proxy.DestinationServiceName, e.Service.Name))
				to := &steer.Target{Datacenter: e.Node.Datacenter, Service: name}
				out = append(out, steer.Share{Target: to, Instance: &e.Instance, Share: e.Share})
			}
		}
		return &out, meta, err
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if list == nil || command.HTTPStatus(s.watches[key].err) != 0 {
		return nil
	}
	return *list
}
