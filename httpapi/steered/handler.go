package steered

import (
	"context"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/steer"
	"consul.internal/view"
)

// StaleHeader is "true" in a reply whose shares rest on data that may be outdated.
const StaleHeader = "X-Consul-Stale"

// Views has the names of all datacenters, as far as the agent's DNS token may read them.
type Views interface {
	Service(ctx context.Context, datacenter, name string) (*view.Service, view.State, error)
	Endpoints(ctx context.Context, datacenter, service string) (*view.Service, view.State, error)
	OnChange(changed func(datacenter string, s view.Subject))
}

// DNS has the settings that the shares have in common with DNS answers.
type DNS interface {
	ClientAt(netip.Addr) steer.Client
	OnlyPassing() bool
}

// Deps are the components that a Handler uses.
type Deps struct {
	Views Views
	Agent steer.Client // where this agent runs
	DNS   DNS          // nil if ports.dns turns DNS off
	// Datacenters and Joining are those of resolve.Name.
	Datacenters func() []string
	Joining     func() bool
	// Rights returns what a token may do in a datacenter. It is nil unless acl.enabled is set.
	Rights   func(ctx context.Context, datacenter, secret string) (*acl.Principal, error)
	DNSToken func() string
}

// Handler answers requests with ?steered. It has no goroutines of its own.
type Handler struct {
	deps   Deps
	listen sync.Once // an agent that gets no such request pays nothing for changes

	mu       sync.Mutex
	watches  map[digest]*watch                    // by question, while a request uses them
	readers  map[view.Subject]map[*watch]struct{} // the watches that have looked up a subject
	versions map[digest]version                   // by question; they outlast the watches
	index    uint64                               // the highest that was given out
}

// New returns a Handler without watches.
func New(deps Deps) *Handler {
	return &Handler{
		deps: deps, watches: map[digest]*watch{}, readers: map[view.Subject]map[*watch]struct{}{}, versions: map[digest]version{},
	}
}

// Serve answers a health request.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, b *edge.Base, in *rpc.ServiceRequest) (any, error) {
	for _, name := range []string{"consistent", "near", "merge-central-config"} {
		if edge.Has(r, name) {
			return nil, edge.BadRequest("Cannot specify ?steered with ?" + name + ": the shares come from this agent's memory")
		}
	}
	who, err := b.Principal(r)
	if err != nil {
		return nil, err
	}
	q := question{
		Service: catalog.Fold(in.Service), Datacenter: catalog.Fold(in.Datacenter), Connect: in.Connect, Token: in.Token,
		Tags: in.Tags, NodeMeta: in.NodeMeta, Filter: in.Filter, Passing: in.Passing,
		Client: h.deps.Agent, Translate: b.Settings().TranslateWANAddrs, translator: b.Translator(),
	}
	if h.deps.DNS != nil {
		q.Client, q.OnlyPassing = h.deps.DNS.ClientAt(edge.ClientAddr(r)), h.deps.DNS.OnlyPassing() && !in.Connect
	}
	if err := q.compile(); err != nil {
		return nil, err
	}
	const jitterFraction = 16 // as for the blocking queries of the servers
	res, err := h.await(r.Context(), &q, in.MinIndex, in.MaxWait+rand.N(in.MaxWait/jitterFraction+1))
	if err != nil {
		return nil, err
	}
	meta := rpc.ReadMeta{Index: res.index, KnownLeader: !res.stale, Consistency: rpc.Stale}
	if res.stale {
		meta.Age = time.Since(res.confirmed)
		meta.LastContact = meta.Age
	}
	switch kind := fault.Of(res.err); {
	case res.err == nil:
	case kind == fault.Denied, kind == fault.Invalid:
		return nil, res.err
	case kind == fault.NotFound: // an unknown datacenter, with the status that other reads have for it
		return nil, edge.Remote(res.err)
	default:
		return nil, edge.Failed(http.StatusServiceUnavailable, res.err.Error())
	}
	if edge.Has(r, "max_stale") && in.MaxStale > 0 && meta.Age > in.MaxStale {
		return nil, edge.Failed(http.StatusServiceUnavailable, "what this agent knows of the service is older than ?max_stale")
	}
	edge.SetMeta(w, r, &meta)
	if res.stale {
		w.Header().Set(StaleHeader, "true")
	}
	if res.filtered {
		edge.SetFiltered(w, who)
	}
	return res.body, nil
}
