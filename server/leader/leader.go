package leader

import (
	"context"
	"errors"
	"maps"
	"net"
	"strconv"
	"sync"
	"time"

	"consul.internal/catalog"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

const (
	// interval is the time between full reconciliations, which make up for missed events. It
	// matches the agents' anti-entropy interval.
	interval = time.Minute
	// retryPause is the wait before a failed or undecided member is checked again.
	retryPause = time.Second
	// unseenGrace is how long after PoolStarted a registered member may be absent from the gossip
	// pool. After an outage of all servers, agents rejoin within half this time.
	unseenGrace = time.Minute
	// maxProbes limits concurrent probes. Each probe sends packets until it ends, which adds up
	// when half of a large datacenter is unreachable.
	maxProbes = 128
)

// errProbeFirst means that a member is alive in the pool but critical in the catalog, and must
// answer a probe before it is marked passing.
var errProbeFirst = errors.New("a node's health stays critical although gossip reports it alive; the leader probes it and marks it passing if it answers")

// Cluster manages raft cluster membership.
type Cluster interface {
	// AddServer adds a server or updates its address. It returns fault.Conflict if the server
	// belongs to another cluster, and fault.Unavailable if it does not respond.
	AddServer(ctx context.Context, id, addr string, voter bool) error
	// RemoveServer removes a server from raft. It returns fault.NotFound if id is unknown.
	RemoveServer(ctx context.Context, id string) error
	// RemoveForeign removes a server that belongs to another cluster, if it is present as a
	// non-voter.
	RemoveForeign(ctx context.Context, id string) error
}

// Reconciler keeps the catalog and the raft configuration in sync with the gossip pool.
type Reconciler struct {
	// Caller performs operations on this server.
	Caller rpc.Caller
	// Self is this server's node ID.
	Self string
	// Members returns all members of the pool, failed and left ones included.
	Members func() []Member
	// Changed is an optional, buffered channel that signals possible membership changes.
	Changed <-chan struct{}
	// Reachable probes a member directly. If it is nil, no member is considered reachable.
	Reachable func(context.Context, Member) bool
	// Suspects is an optional channel that delivers the names of members that missed a probe, well
	// before the pool declares them failed.
	Suspects <-chan string
	// Unresponsive probes a suspected member for a while and reports whether every probe went
	// unanswered. If it is nil, Suspects is ignored.
	Unresponsive func(ctx context.Context, name string) bool
	// Cluster is optional. If it is nil, raft membership is not managed.
	Cluster Cluster
	// ClusterID returns this server's raft cluster ID. If it is nil, members' cluster IDs are not
	// checked.
	ClusterID func() string
	// PoolStarted is when this server joined the pool.
	PoolStarted time.Time
	// ForgetAfter is how long a registered member that the pool has never seen stays in the
	// catalog; 0 means forever.
	ForgetAfter time.Duration
	// KeepSessions leaves the sessions of a silent node to Grace, instead of ending them at once.
	KeepSessions bool
	Log          *zap.Logger

	mu      sync.Mutex
	probing map[string]bool // suspects that are being probed
	recheck map[string]bool // members to check again after retryPause
	seen    map[string]bool // names of all members ever seen in the pool

	restarts map[string]restartSeen // keyed by member name
}

// Run reconciles immediately, after each membership change and once a minute, until ctx is done.
func (r *Reconciler) Run(ctx context.Context) {
	full := time.NewTicker(interval)
	defer full.Stop()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { r.watchSuspects(ctx) })
	for ctx.Err() == nil {
		r.mu.Lock()
		r.recheck = nil
		r.mu.Unlock()
		err := r.Reconcile(ctx)
		if err != nil && ctx.Err() == nil {
			r.Log.Error("failed to reconcile gossip members with the catalog; retrying. If it persists, run \"consul doctor\"", zap.Error(err))
		}
		soon := time.NewTimer(retryPause)
		if err == nil && !r.needsRecheck() {
			soon.Stop()
		}
		select {
		case <-r.Changed:
		case <-full.C:
		case <-soon.C:
		case <-ctx.Done():
		}
		soon.Stop()
	}
}

func (r *Reconciler) recheckSoon(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.recheck == nil {
		r.recheck = map[string]bool{}
	}
	r.recheck[name] = true
}

func (r *Reconciler) needsRecheck() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.recheck) > 0
}

// Reconcile updates the catalog for each member, and then for the nodes that left the pool. An
// error with one member does not delay the others; the first error is returned.
func (r *Reconciler) Reconcile(ctx context.Context) error {
	members := r.Members()
	r.noteRestarts(members)
	known := make(map[string]bool, len(members))
	var first error
	note := func(err error) {
		if first == nil {
			first = err
		}
	}
	var silent []Member // members that must be probed
	for _, m := range members {
		known[catalog.Fold(m.Name)] = true
		if m.Status == Leaving {
			r.recheckSoon(m.Name)
		}
		switch m.Status {
		case Leaving:
			continue
		case Failed:
			silent = append(silent, m)
			continue
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		err := r.member(ctx, m)
		switch {
		case !errors.Is(err, errProbeFirst):
			note(err)
		case r.isProbing(m.Name):
			// Check again later, because checkSuspect does nothing if the member responds.
			r.recheckSoon(m.Name)
		default:
			silent = append(silent, m)
		}
	}
	// Probing an unreachable member is slow, so run the probes concurrently.
	var wg sync.WaitGroup
	results := make(chan error, len(silent))
	slots := make(chan struct{}, maxProbes)
	for _, m := range silent {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if m.Status == Failed {
				results <- r.failed(ctx, m)
			} else if r.Reachable(ctx, m) {
				results <- r.alive(ctx, m, true)
			} else {
				r.recheckSoon(m.Name)
				results <- nil
			}
		})
	}
	wg.Wait()
	close(results)
	for err := range results {
		note(err)
	}
	note(r.reap(ctx, known))
	return first
}

// reap handles registered members that are missing from the pool. A member that was seen earlier
// is deregistered. A member that was never seen, because it left while all servers were down, is
// marked critical and deregistered after ForgetAfter. Nodes without a serfHealth check were never
// members and are left alone.
func (r *Reconciler) reap(ctx context.Context, known map[string]bool) error {
	r.mu.Lock()
	if r.seen == nil {
		r.seen = map[string]bool{}
	}
	maps.Copy(r.seen, known)
	met := maps.Clone(r.seen)
	r.mu.Unlock()
	out, err := rpc.Call(ctx, r.Caller, rpc.HealthState, &rpc.StateRequest{ReadOptions: local(), State: catalog.Any})
	if err != nil {
		return err
	}
	open := time.Since(r.PoolStarted)
	for _, c := range out.Checks {
		name := catalog.Fold(c.Node)
		if c.CheckID != catalog.SerfHealth || known[name] {
			continue
		}
		switch {
		case met[name] || r.ForgetAfter > 0 && open > r.ForgetAfter:
			r.Log.Info("deregistering member", zap.String("member", c.Node), zap.String("reason", "reaped"))
			_, err = rpc.Call(ctx, r.Caller, rpc.CatalogDeregister, &rpc.DeregisterRequest{Deregistration: catalog.Deregistration{Node: c.Node}})
		case open > unseenGrace && c.Status != catalog.Critical:
			r.Log.Info("member has not been seen since this server started, marking health critical", zap.String("member", c.Node))
			err = r.critical(ctx, &catalog.Node{Name: c.Node})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func joinPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
