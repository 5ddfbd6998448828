package bridge

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// Keys under which problems that affect the whole source are recorded.
const (
	objectSource   = "connection"
	objectServices = "list of services"
)

// manyStale is the number of stale services above which the whole source is marked stale, which
// costs one write per node instead of one per instance.
const manyStale = 256

var errFiltered = errors.New(
	"ACLs of the followed datacenter hide entries from the federation block's token: give it read on all nodes and services there")

// follower keeps the services and nodes of a followed Consul datacenter (the source) in memory.
type follower struct {
	cfg       *Config
	transport *http.Transport
	agents    []*consulhttp.Client
	problems  *problems
	changed   func()        // called when the result of snapshot changes; must not block
	reads     chan struct{} // semaphore for non-blocking service reads
	life      context.Context
	wg        sync.WaitGroup
	// sawServers records whether the last service list included the "consul" service. It starts as true if services were imported
	// before. After follower.seed, only decodeNames accesses it.
	sawServers bool

	mu        sync.Mutex
	session   *session      // nil while no agent answers
	connected chan struct{} // closed when a session begins
	alive     deadline      // expires staleAfter after the last successful ping
	names     watch
	machines  watch
	activity  activity
	nodes     []*catalog.Node
	services  map[string]*service // by folded name
	answers   uint64
	total     int // combined size of the stored responses, in bytes

	blocking    int       // number of blocking service queries in flight
	reduced     int       // lowered limit on blocking queries after an HTTP 429
	pausedUntil time.Time // end of the pause that follows an HTTP 429
	rewound     time.Time // when an index last went backwards
}

// service tracks the instances of one service in the source.
type service struct {
	watch
	instances []*catalog.Instance // immutable
	unlisted  bool                // missing from an ACL-filtered service list
	stop      context.CancelFunc
}

func newFollower(cfg *Config, t *http.Transport, p *problems, changed func()) *follower {
	f := &follower{
		cfg: cfg, transport: t, problems: p, changed: changed, reads: make(chan struct{}, cfg.share(maxReads)),
		connected: make(chan struct{}), services: map[string]*service{},
	}
	for _, addr := range cfg.Addresses {
		f.agents = append(f.agents, &consulhttp.Client{URL: addr, Token: cfg.Token, Datacenter: cfg.Datacenter, Transport: t})
	}
	f.names = watch{object: objectServices, path: "/v1/catalog/services", list: true, decode: f.decodeNames}
	f.machines = watch{object: "list of nodes", path: "/v1/catalog/nodes", list: true, decode: f.decodeNodes}
	return f
}

// seed initializes the follower from previously imported entries, which are kept until the source
// contradicts them. Their age is unknown and assumed to be staleAfter/2, the length of an election.
func (f *follower) seed(have nodes) {
	now := time.Now()
	due := now.Add(staleAfter / 2)
	for _, n := range have {
		original := *n.Node
		original.Name = cmp.Or(n.Meta[metaOriginal], n.Name)
		if n.imported() {
			f.nodes = append(f.nodes, &original)
			if n.Stale() && len(n.services) > 0 {
				due = now
			}
		}
		for i := range n.instances() {
			if i.Service.Followed() {
				s := f.service(i.Service.Name)
				s.instances = append(s.instances, &catalog.Instance{Node: &original, Service: i.Service, Checks: i.Checks})
				if catalog.AnyStale([]*catalog.Instance{i}) {
					s.due.set(now, f.changed)
				}
			}
		}
	}
	f.sawServers = len(f.services) > 0
	f.alive.set(due, f.changed)
	for w := range f.watches() {
		w.due.set(due, f.changed)
	}
}

func (f *follower) run(ctx context.Context) {
	f.mu.Lock()
	f.life = ctx
	for _, s := range f.services {
		f.start(s)
	}
	f.mu.Unlock()
	f.wg.Go(func() { f.keep(ctx, &f.names) })
	f.wg.Go(func() { f.keep(ctx, &f.machines) })
	f.wg.Go(func() { f.watchChecks(ctx) })
	f.ping(ctx)
	f.wg.Wait()
}

// watches iterates over all watches. f.mu must be held.
func (f *follower) watches() iter.Seq[*watch] {
	return func(yield func(*watch) bool) {
		if !yield(&f.names) || !yield(&f.machines) {
			return
		}
		for _, s := range f.services {
			if !yield(&s.watch) {
				return
			}
		}
	}
}

// service returns the named service, creating it if necessary. f.mu must be held.
func (f *follower) service(name string) *service {
	key := catalog.Fold(name)
	if s := f.services[key]; s != nil {
		return s
	}
	s := &service{watch: watch{object: fmt.Sprintf("service %.100q", name), path: "/v1/health/service/" + url.PathEscape(name)}}
	s.decode = func(body []byte, filtered bool) (func(), error, error) {
		var list []json.RawMessage
		if err := json.Unmarshal(body, &list); err != nil {
			return nil, nil, err
		}
		if len(list) == 0 && (filtered || f.expectsInstances(s)) {
			return nil, nil, errFiltered // a token that expired or lost permissions must not erase known instances
		}
		instances, warning := decodeInstances(list, name)
		if filtered {
			warning = errFiltered
		}
		return func() {
			s.instances = instances
			if s.unlisted && len(list) == 0 {
				f.drop(key)
			}
		}, warning, nil
	}
	f.services[key] = s
	return s
}

// expectsInstances reports whether service s has known instances and is still in the service list. An empty response for such a
// service is not trusted, because Consul does not always flag results that ACLs have filtered. The instances are removed only when
// s leaves the service list.
func (f *follower) expectsInstances(s *service) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(s.instances) > 0 && !s.unlisted
}

// start starts the goroutine that watches s, unless it is already running. f.mu must be held.
func (f *follower) start(s *service) {
	if s.stop == nil {
		ctx, stop := context.WithCancel(f.life)
		s.stop = stop
		f.wg.Go(func() { f.keep(ctx, &s.watch) })
	}
}

// drop stops watching a service and discards its state. f.mu must be held.
func (f *follower) drop(key string) {
	s := f.services[key]
	s.stop()
	s.dropped = true
	f.total -= s.size
	f.problems.set(s.object, nil)
	delete(f.services, key)
}

func (f *follower) decodeNames(body []byte, filtered bool) (store func(), warning, err error) {
	var tags map[string]json.RawMessage
	if err := json.Unmarshal(body, &tags); err != nil || tags == nil {
		return nil, nil, errors.New("the answer is not a list of services: check that the address is that of Consul's HTTP API")
	}
	if len(tags) > maxServices {
		return nil, nil, fmt.Errorf("the followed datacenter has %d services, more than %d: use a token that reads fewer",
			len(tags), maxServices)
	}
	// The "consul" service always exists, so an empty list means that ACLs filtered it. The X-Consul-Results-Filtered-By-ACLs
	// header may be missing: older Consul versions never send it, and no version sends it for the anonymous token.
	if len(tags) == 0 && !filtered && f.sawServers {
		return nil, nil, errFiltered
	}
	_, f.sawServers = tags[catalog.ServiceConsul]
	if filtered || len(tags) == 0 {
		warning = errFiltered
	}
	listed := map[string]string{}
	for name := range tags {
		if err := checkNames(name); err != nil {
			warning = fmt.Errorf("a service of the followed datacenter is not imported: %w", err)
		} else if !f.cfg.Merged() || !catalog.EqualFold(name, catalog.ServiceConsul) { // agents must not find servers of the other cluster
			listed[catalog.Fold(name)] = name
		}
	}
	return func() {
		for key, s := range f.services {
			if s.unlisted = listed[key] == ""; s.unlisted && (!filtered || len(s.instances) == 0 || len(f.services) > maxServices) {
				f.drop(key)
			}
		}
		for _, name := range listed {
			f.start(f.service(name))
		}
	}, warning, nil
}

func (f *follower) decodeNodes(body []byte, _ bool) (store func(), warning, err error) {
	var list []json.RawMessage
	if err := json.Unmarshal(body, &list); err != nil {
		return nil, nil, err
	}
	if len(list) == 0 { // a catalog always lists its servers, so ACLs must have filtered the list
		return nil, nil, errFiltered
	}
	var all []*catalog.Node
	for _, raw := range list {
		n := new(catalog.Node)
		if err := cmp.Or(decodeEntry(raw, n), checkNode(n)); err != nil {
			warning = fmt.Errorf("a node of the followed datacenter is not imported: %w", err)
		} else if !isCopy(n) {
			all = append(all, n)
		}
	}
	return func() { f.nodes = all }, warning, nil
}

// snapshot is the last known state of the followed datacenter.
type snapshot struct {
	session    *session // nil while no agent answers
	loaded     bool     // the initial requests for both lists and all services have finished
	stale      bool
	nodes      []*catalog.Node
	nodesStale bool
	services   []serviceState // most recently read first
}

type serviceState struct {
	instances []*catalog.Instance
	stale     bool
	read      uint64
}

func (f *follower) snapshot() snapshot {
	f.mu.Lock()
	out := snapshot{session: f.session, loaded: f.names.read > 0 && f.machines.tried, nodes: f.nodes, nodesStale: f.machines.due.passed()}
	stale := 0
	for _, s := range f.services {
		out.loaded = out.loaded && s.tried
		if len(s.instances) > 0 {
			out.services = append(out.services, serviceState{s.instances, s.due.passed(), s.read})
			if s.due.passed() {
				stale++
			}
		}
	}
	out.stale = f.alive.passed() || f.names.due.passed() || stale > manyStale
	f.mu.Unlock()
	slices.SortFunc(out.services, func(a, b serviceState) int { return cmp.Compare(b.read, a.read) })
	return out
}

func (f *follower) silence() (d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, due := range []*deadline{&f.alive, &f.names.due} {
		if due.passed() {
			d = max(d, staleAfter+time.Since(due.at))
		}
	}
	return d
}

func (f *follower) status() rpc.FollowedDatacenter {
	now := f.snapshot()
	out := rpc.FollowedDatacenter{Stale: now.stale || !now.loaded, Nodes: len(now.nodes), Services: len(now.services)}
	if now.session != nil {
		out.Address = now.session.agent.URL
	}
	for _, s := range now.services {
		out.Instances += len(s.instances)
	}
	return out
}
