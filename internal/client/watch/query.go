package watch

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/consul/api"
)

// Query describes what to watch. Type determines which of the other fields apply.
type Query struct {
	Type        string // one of Types
	Datacenter  string // defaults to the local datacenter
	Token       string // defaults to the client's token
	Stale       bool   // any server may answer
	Key         string
	Prefix      string
	Service     string
	Tags        []string // an instance must have all of them
	PassingOnly bool
	State       string // check status: passing, warning, critical or any
	Name        string // event name; empty matches all events
	Filter      string // filter expression applied to the results
}

// Types returns the supported watch types, in documentation order.
func Types() []string {
	return []string{"key", "keyprefix", "services", "nodes", "service", "checks", "event", "connect_roots", "connect_leaf"}
}

// Check returns an error if q has missing, conflicting or inapplicable parameters.
func (q *Query) Check() error {
	switch q.Type {
	case "":
		return errors.New("Watch type must be specified")
	case "key":
		if q.Key == "" {
			return errors.New("Must specify a single key to watch")
		}
	case "keyprefix":
		if q.Prefix == "" {
			return errors.New("Must specify a single prefix to watch")
		}
	case "service", "connect_leaf":
		if q.Service == "" {
			return errors.New("Must specify a single service to watch")
		}
	case "checks":
		if q.Service != "" && q.State != "" {
			return errors.New("Cannot specify service and state")
		}
	case "services", "nodes", "event", "connect_roots":
	default:
		return fmt.Errorf("Unsupported watch type: %s", q.Type)
	}
	for _, f := range []struct {
		name  string
		given bool
		types []string
	}{
		{"key", q.Key != "", []string{"key"}}, {"prefix", q.Prefix != "", []string{"keyprefix"}},
		{"service", q.Service != "", []string{"service", "checks", "connect_leaf"}}, {"tag", len(q.Tags) > 0, []string{"service"}},
		{"passingonly", q.PassingOnly, []string{"service"}}, {"state", q.State != "", []string{"checks"}},
		{"name", q.Name != "", []string{"event"}},
	} {
		if f.given && !slices.Contains(f.types, q.Type) {
			return fmt.Errorf("Invalid parameters: a watch of type %s has no parameter %s", q.Type, f.name)
		}
	}
	unfiltered := q.Type == "key" || q.Type == "keyprefix" || q.Type == "event" || q.Certificates()
	if q.Filter != "" && unfiltered {
		return fmt.Errorf("Invalid parameters: a watch of type %s takes no filter", q.Type)
	}
	return nil
}

// Certificates reports whether q watches service mesh certificates.
func (q *Query) Certificates() bool { return q.Type == "connect_roots" || q.Type == "connect_leaf" }

// fetch performs one blocking query with the given wait index and returns the result and its index.
func (q *Query) fetch(ctx context.Context, client *api.Client, after uint64) (any, uint64, error) {
	opts := (&api.QueryOptions{
		Datacenter: q.Datacenter, Token: q.Token, AllowStale: q.Stale, Filter: q.Filter, WaitIndex: after,
	}).WithContext(ctx)
	switch q.Type {
	case "key":
		pair, meta, err := client.KV().Get(q.Key, opts)
		if pair == nil {
			return told(nil, meta, err)
		}
		return told(pair, meta, err)
	case "keyprefix":
		pairs, meta, err := client.KV().List(q.Prefix, opts)
		return told(pairs, meta, err)
	case "services":
		services, meta, err := client.Catalog().Services(opts)
		return told(services, meta, err)
	case "nodes":
		nodes, meta, err := client.Catalog().Nodes(opts)
		return told(nodes, meta, err)
	case "service":
		entries, meta, err := client.Health().ServiceMultipleTags(q.Service, q.Tags, q.PassingOnly, opts)
		return told(entries, meta, err)
	case "checks":
		return q.checks(client, opts)
	case "connect_roots":
		return told(client.Agent().ConnectCARoots(opts))
	case "connect_leaf":
		return told(client.Agent().ConnectCALeaf(q.Service, opts))
	}
	events, meta, err := client.Event().List(q.Name, opts)
	for i, e := range events {
		if client.Event().IDToIndex(e.ID) == after {
			events = events[i+1:] // earlier events have already been delivered
			break
		}
	}
	return told(events, meta, err)
}

func (q *Query) checks(client *api.Client, opts *api.QueryOptions) (any, uint64, error) {
	if q.Service != "" {
		checks, meta, err := client.Health().Checks(q.Service, opts)
		return told(checks, meta, err)
	}
	state := q.State
	if state == "" {
		state = api.HealthAny
	}
	checks, meta, err := client.Health().State(state, opts)
	return told(checks, meta, err)
}

func told(v any, meta *api.QueryMeta, err error) (any, uint64, error) {
	if err != nil {
		return nil, 0, err
	}
	return v, meta.LastIndex, nil
}
