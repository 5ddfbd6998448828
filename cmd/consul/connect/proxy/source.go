package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/mesh/proxy"
	"consul.internal/model/ca"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
	"consul.internal/model/intention"
	"consul.internal/view"
)

// Delays before a blocking query is repeated, after a response and after an error.
const (
	answerPause = 10 * time.Millisecond
	errorPause  = time.Second
)

// source implements proxy.Source for a standalone proxy process. It watches the agent's HTTP API
// with blocking queries, and serves the last responses while the agent is unreachable.
type source struct {
	client  *api.Client
	life    context.Context
	changed func() // called after each query completes
	wg      sync.WaitGroup

	mu       sync.Mutex // guards the fields below, and the watches
	watches  map[string]*watch
	verdicts map[string]*verdict // by remote datacenter
	policy   *proxy.Policy
	madeOf   [4]*entries
}

// watch caches the latest result of one blocking query.
type watch struct {
	first chan struct{} // closed after the first attempt
	value any
	err   error
}

// watched returns the latest cached result for key. The first call for a key starts a goroutine that
// keeps the result current by calling fetch as a blocking query.
func watched[T any](ctx context.Context, s *source, key string, fetch func(*api.QueryOptions) (*T, *api.QueryMeta, error)) (*T, error) {
	s.mu.Lock()
	w := s.watches[key]
	if w == nil {
		w = &watch{first: make(chan struct{})}
		s.watches[key] = w
		s.wg.Go(func() { s.run(w, func(q *api.QueryOptions) (any, *api.QueryMeta, error) { return fetch(q) }) })
	}
	s.mu.Unlock()
	select {
	case <-w.first:
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if v, ok := w.value.(*T); ok {
		return v, nil
	}
	return nil, cmp.Or(w.err, ctx.Err())
}

func (s *source) run(w *watch, fetch func(*api.QueryOptions) (any, *api.QueryMeta, error)) {
	attempted := sync.OnceFunc(func() { close(w.first) })
	for q := (&api.QueryOptions{AllowStale: true}).WithContext(s.life); ; {
		v, meta, err := fetch(q)
		pause := errorPause
		s.mu.Lock()
		q.WaitIndex, w.err = 0, err
		if err == nil {
			w.value, q.WaitIndex, pause = v, max(meta.LastIndex, 1), answerPause
		} else if command.HTTPStatus(err) == http.StatusForbidden {
			w.value = nil
		}
		s.mu.Unlock()
		attempted()
		s.changed()
		if !sleep.For(s.life, pause) {
			return
		}
	}
}

func (s *source) Identity(ctx context.Context, service, _ string) (proxy.Identity, error) {
	leaf, err := watched(ctx, s, "leaf/"+service, func(q *api.QueryOptions) (*tls.Certificate, *api.QueryMeta, error) {
		l, meta, err := s.client.Agent().ConnectCALeaf(service, q)
		if err != nil {
			return nil, nil, err
		}
		pair, err := tls.X509KeyPair([]byte(l.CertPEM), []byte(l.PrivateKeyPEM))
		return &pair, meta, err
	})
	if err != nil {
		return proxy.Identity{}, err
	}
	trust, err := watched(ctx, s, "roots", func(q *api.QueryOptions) (*proxy.Identity, *api.QueryMeta, error) {
		list, meta, err := s.client.Agent().ConnectCARoots(q)
		if err != nil {
			return nil, nil, err
		}
		id := &proxy.Identity{Roots: x509.NewCertPool(), TrustDomain: list.TrustDomain}
		for _, r := range list.Roots {
			if root, err := ca.ParseCert(r.RootCertPEM); err == nil { // trust only the first certificate, not its issuers
				id.Roots.AddCert(root)
			}
		}
		return id, meta, nil
	})
	if err != nil {
		return proxy.Identity{}, err
	}
	return proxy.Identity{Leaf: leaf, Roots: trust.Roots, TrustDomain: trust.TrustDomain}, nil
}

// entries holds all config entries of one kind.
type entries struct {
	list     []*configentry.Entry
	fallback intention.Default // default decision; set only for service-intentions
}

// entries returns all config entries of a kind. It watches the whole list, because a query for a
// single missing entry does not block.
func (s *source) entries(ctx context.Context, kind, service string) (*entries, error) {
	return watched(ctx, s, kind+"/"+service, func(q *api.QueryOptions) (*entries, *api.QueryMeta, error) {
		out := new(entries)
		meta, err := s.client.Raw().Query("/v1/config/"+kind, &out.list, q)
		if err != nil || kind != configentry.KindServiceIntentions {
			return out, meta, err
		}
		// Send an intention match request to detect missing permissions. It fails if the token lacks access, whereas the list above
		// silently omits entries.
		now := (&api.QueryOptions{AllowStale: true}).WithContext(s.life)
		_, _, err = s.client.Connect().IntentionMatch(&api.IntentionMatch{By: api.IntentionMatchDestination, Names: []string{service}}, now)
		var d intention.Decision
		if err == nil {
			_, err = s.client.Raw().Query("/v1/internal/intentions/explain/*/"+service, &d, now)
		}
		out.fallback = d.Default
		return out, meta, err
	})
}

func (s *source) Policy(ctx context.Context, service string) (_ *proxy.Policy, err error) {
	var all [len(s.madeOf)]*entries
	for i, kind := range []string{configentry.KindServiceIntentions,
		configentry.KindServiceDefaults, configentry.KindProxyDefaults, configentry.KindMesh} {
		if all[i], err = s.entries(ctx, kind, service); err != nil {
			return nil, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if all != s.madeOf {
		s.madeOf, s.policy = all,
			proxy.NewPolicy(service, slices.Concat(all[0].list, all[1].list, all[2].list, all[3].list), all[0].fallback)
	}
	return s.policy, nil
}

func (s *source) Endpoints(ctx context.Context, datacenter, service string) (*view.Service, view.State, error) {
	st := s.stateOf(datacenter)
	resolvers, err := s.entries(ctx, configentry.KindServiceResolver, "")
	if err != nil {
		return nil, st, err
	}
	if st.Lost && st.Stale { // the datacenter is unreachable, so use only cached instances
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 0)
		defer cancel()
	}
	instances, err := watched(ctx, s, "health/"+datacenter+"/"+service,
		func(q *api.QueryOptions) (*[]*catalog.Instance, *api.QueryMeta, error) {
			var list []*catalog.Instance
			q.Datacenter = datacenter
			meta, err := s.client.Raw().Query("/v1/health/connect/"+service, &list, q)
			return &list, meta, err
		})
	if err != nil {
		return nil, st, err
	}
	var mesh *changefeed.Mesh
	for _, e := range resolvers.list {
		if catalog.EqualFold(e.Name, service) {
			mesh = &changefeed.Mesh{
				Service: service, Resolver: e.Names(), ConnectTimeout: time.Duration(e.Body.ServiceResolver.ConnectTimeout),
			}
		}
	}
	return view.NewEndpoints(service, *instances, mesh), st, nil
}

// Query implements proxy.Source.
func (s *source) Query(ctx context.Context, datacenter, name, _ string) (proxy.Result, error) {
	var out struct {
		Datacenter, Service string
		Nodes               []*catalog.Instance
	}
	_, err := s.client.Raw().Query("/v1/query/"+name+"/execute", &out,
		(&api.QueryOptions{Datacenter: datacenter, AllowStale: true, Connect: true}).WithContext(ctx))
	if status := command.HTTPStatus(err); status == http.StatusNotFound || status == http.StatusForbidden {
		err = fault.With(fault.NotFound, err)
	}
	return proxy.Result{Datacenter: out.Datacenter, Service: out.Service, Instances: out.Nodes}, err
}
