package steered

import (
	"context"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/logx"
	"consul.internal/model/catalog"
	"consul.internal/model/roster"
	"consul.internal/rpc"
	"consul.internal/steer"
	"consul.internal/view"
	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"
)

// StaleHeader is set to "true" if the response's traffic shares were computed from stale data.
const StaleHeader = "X-Consul-Stale"

// Views looks up services of any datacenter in the agent's memory. It holds only what the agent's DNS token may read.
type Views interface {
	Service(ctx context.Context, datacenter, name string) (*view.Service, view.State, error)
	Endpoints(ctx context.Context, datacenter, service string) (*view.Service, view.State, error)
	ServiceNames() (view.Names, error)
	OnChange(changed func(datacenter string, s view.Subject))
}

// DNS provides the DNS server's settings that also affect the traffic shares.
type DNS interface {
	ClientAt(netip.Addr) steer.Client
	OnlyPassing() bool
}

type Deps struct {
	Views       Views
	Agent       steer.Client // where this agent runs
	DNS         DNS          // nil if ports.dns turns DNS off
	Datacenters roster.Source
	// Rights returns what a token may do in a datacenter. It is nil unless acl.enabled is set.
	Rights   func(ctx context.Context, datacenter, secret string) (*acl.Principal, error)
	DNSToken func() string

	// Only the steered port uses the rest.

	// ServerNames asks a server for the local services that the DNS token may read.
	ServerNames func(context.Context) (names []string, stale bool, err error)
	// Trusts reports whether a remote datacenter is known to be no branch. It is nil if there can be no branches.
	Trusts func(ctx context.Context, datacenter string) (bool, error)
	// MaxFollowed limits the names that all listings together keep subscribed.
	MaxFollowed int
	Log         *zap.Logger
}

// Handler answers discovery reads from the views. The steered port also needs Run.
type Handler struct {
	deps   Deps
	listen sync.Once // calls Views.OnChange on first use, so an unused Handler costs nothing

	listings    listings
	followed    followed
	serverNames atomic.Pointer[[]string] // the last result of Deps.ServerNames
	warnings    logx.Throttles[warning]
	clock       atomic.Uint64 // the last moment

	// All listings together use at most half a processor, because DNS waits when none is free (G1).
	scanning  pacedLock           // held to check, compute or encode the names of a listing
	computing *semaphore.Weighted // see parallelNames

	mu       sync.Mutex
	watches  map[digest]*watch                    // keyed by question.key; removed when no request uses the watch
	readers  map[view.Subject]map[*watch]struct{} // the watches to wake when a service (subject) changes
	versions map[digest]version                   // keyed by question.key; kept after the watch is removed
	index    uint64                               // highest index assigned to a result of the form Shares
}

func New(deps Deps) *Handler {
	return &Handler{
		followed: followed{limit: deps.MaxFollowed}, listings: listings{all: map[audience]*listing{}, unfit: map[audience]listSize{}},
		scanning: pacedLock{lock: make(lock, 1)}, computing: semaphore.NewWeighted(parallelNames),
		deps: deps, watches: map[digest]*watch{}, readers: map[view.Subject]map[*watch]struct{}{}, versions: map[digest]version{},
	}
}

// refuseParameters returns an error for a parameter that an answer from memory cannot obey.
func refuseParameters(r *http.Request, form Form) error {
	for _, name := range []string{"consistent", "near", "merge-central-config"} {
		switch {
		case !edge.Has(r, name):
		case form == Shares:
			return edge.BadRequest("Cannot specify ?steered with ?" + name + ": the shares come from this agent's memory")
		case name != "near": // some clients always send it, and it changes only the order
			return edge.BadRequest("Cannot specify ?" + name + " on the steered port (ports.http_steered), which answers from this agent's memory: " +
				"turn that option off in the client, or use the ordinary HTTP port")
		}
	}
	return nil
}

func (h *Handler) questionOf(r *http.Request, b *edge.Base, form Form, in *rpc.ServiceRequest) (*question, error) {
	q := &question{
		Form: form, Service: catalog.Fold(in.Service), Datacenter: catalog.Fold(in.Datacenter), Connect: in.Connect,
		NodeMeta: in.NodeMeta, Filter: in.Filter, Passing: in.Passing,
		Client: h.deps.Agent, Translate: b.Settings().TranslateWANAddrs, translator: b.Translator(),
	}
	if h.deps.Rights != nil {
		q.Token = in.Token
	}
	if h.deps.DNS != nil {
		q.Client, q.OnlyPassing = h.deps.DNS.ClientAt(edge.ClientAddr(r)), h.deps.DNS.OnlyPassing() && !in.Connect
	}
	if form != Shares && q.isLocal(q.Datacenter) {
		q.Datacenter = "" // many clients always send their datacenter, and a name with a datacenter has no split and no failover
	}
	for _, tag := range in.Tags {
		if form != Shares && isSwitch(tag) {
			q.Switches = append(q.Switches, tag)
		} else {
			q.Tags = append(q.Tags, tag)
		}
	}
	return q, q.compile(r.Context())
}

// Serve answers a request in the given form. If the form covers all names, in has only read options.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request, b *edge.Base, form Form, in *rpc.ServiceRequest) (any, error) {
	if err := refuseParameters(r, form); err != nil {
		return nil, err
	}
	who, err := b.Principal(r)
	if err != nil && form != Shares && fault.Of(err) != fault.Denied {
		return nil, edge.Failed(http.StatusServiceUnavailable, err.Error())
	}
	if err != nil {
		return nil, err
	}
	q, err := h.questionOf(r, b, form, in)
	if err != nil {
		return nil, err
	}
	const jitterFraction = 16 // the same jitter as for blocking queries on the servers
	res, err := h.await(r.Context(), q, in.MinIndex, in.MaxWait+rand.N(in.MaxWait/jitterFraction+1))
	if err != nil {
		return nil, err
	}
	meta := rpc.ReadMeta{Index: res.index, KnownLeader: !res.stale, Consistency: rpc.Stale, FromMemory: true}
	if res.stale {
		meta.Age = time.Since(res.confirmed)
		meta.LastContact = meta.Age
	}
	switch kind := fault.Of(res.err); {
	case res.err == nil:
	case kind == fault.Denied, kind == fault.Invalid:
		return nil, res.err
	case kind == fault.NotFound: // unknown datacenter: respond with status 500, as other reads do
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
