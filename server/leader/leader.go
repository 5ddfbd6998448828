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
	// interval is the time between full reconciliations, which catch what events missed. Agents
	// synchronise equally often.
	interval = time.Minute
	// retryPause is the wait before a failed or undecided member is checked again.
	retryPause = time.Second
	// unseenGrace is how long after the start of the pool a registered member may be missing
	// from it. After an outage of all servers, agents rejoin within half of it.
	unseenGrace = time.Minute
	// maxProbes bounds concurrent probes. If half of a large datacenter is unreachable, each
	// probe sends packets for as long as it lasts.
	maxProbes = 128
)

// errProbeFirst: the member is alive in the pool but critical in the catalog, and must answer a
// probe before it turns passing.
var errProbeFirst = errors.New("a node's health stays critical although gossip reports it alive; the leader probes it and marks it passing if it answers")

// Cluster changes the servers of the raft cluster.
type Cluster interface {
	// AddServer adds a server or updates its address. It returns fault.Conflict for a server of
	// another cluster, and fault.Unavailable for one that does not answer.
	AddServer(ctx context.Context, id, addr string, voter bool) error
	// RemoveServer removes a server. It returns fault.NotFound for an unknown one.
	RemoveServer(ctx context.Context, id string) error
	// RemoveForeign removes a server that belongs to another cluster, if it is present as a
	// non-voter.
	RemoveForeign(ctx context.Context, id string) error
}

// Reconciler keeps the catalog and raft's servers in line with the gossip pool.
type Reconciler struct {
	// Caller performs operations on this server.
	Caller rpc.Caller
	// Self is this server's node ID.
	Self string
	// Members returns all members of the pool, failed and left ones included.
	Members func() []Member
	// Changed receives a value when members may have changed. It must be buffered; optional.
	Changed <-chan struct{}
	// Reachable probes a member directly; optional, nil means that no member answers.
	Reachable func(context.Context, Member) bool
	// Suspects receives the names of members that missed a probe, long before the pool declares
	// them failed; optional.
	Suspects <-chan string
	// Unresponsive probes such a member for a while, and reports whether it answered nobody;
	// optional, nil ignores Suspects.
	Unresponsive func(ctx context.Context, name string) bool
	// Cluster is optional; nil leaves the servers of raft alone.
	Cluster Cluster
	// ClusterID returns the ID of this server's raft cluster; optional, nil skips the
	// comparison.
	ClusterID func() string
	// PoolStarted is when this server joined the pool.
	PoolStarted time.Time
	// ForgetAfter is how long a registered member that the pool has never seen stays in the
	// catalog; 0 means forever.
	ForgetAfter time.Duration
	Log         *zap.Logger

	mu      sync.Mutex
	probing map[string]bool // suspects that are being probed
	recheck map[string]bool // members to check again after retryPause
	seen    map[string]bool // names of all members that the pool has had

	restarts map[string]restartSeen // by name of the member
}

// Run reconciles at once, after each change and every minute until the leadership ends.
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
	var silent []Member // must be probed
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
			// checkSuspect leaves a member alone that it finds responsive.
			r.recheckSoon(m.Name)
		default:
			silent = append(silent, m)
		}
	}
	// Probes of unreachable members take long, so they run concurrently.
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

// reap handles registered members that are missing from the pool. Those that the pool has had
// are deregistered. Those that it never had, because they went while all servers were down,
// turn critical and are deregistered after ForgetAfter. Nodes without a serfHealth check were
// never members and are left alone.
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
