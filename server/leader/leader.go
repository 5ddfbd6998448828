package leader

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/logx"
	"consul.internal/lan"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

const (
	// interval is the time between full reconciliations, which make up for missed events. It
	// matches the agents' anti-entropy interval.
	interval = time.Minute
	// retryPause is the wait before a failed or undecided member is checked again.
	retryPause = time.Second
	// unseenGrace is how long after PoolStarted or a restore a registered member may be absent from the gossip
	// pool. After an outage of all servers, agents rejoin within half this time.
	unseenGrace = time.Minute
	// maxProbes limits concurrent probes. Each probe sends packets until it ends, which adds up
	// when half of a large datacenter is unreachable.
	maxProbes = 128
)

// errProbeFirst means that a member is alive in the pool, but the catalog lists it as critical or under another name. The member
// must answer a probe before it is marked passing.
var errProbeFirst = errors.New(
	"a node's health stays critical although gossip reports it alive; the leader probes it and marks it passing if it answers")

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
	// ServerIDs returns the IDs of all raft servers.
	ServerIDs() []string
	// Answers reports whether a raft server answers heartbeats, or calls at its address in raft.
	Answers(ctx context.Context, id string) bool
	// RemoveSilent removes a server that has answered no heartbeat for the given time. It returns fault.Conflict if the server has
	// answered, or if the removal would leave no quorum.
	RemoveSilent(ctx context.Context, id string, silence time.Duration) error
}

// Reconciler keeps the catalog and the raft configuration in sync with the gossip pool.
type Reconciler struct {
	// Caller performs operations on this server.
	Caller rpc.Caller
	// Self is this server's node ID.
	Self string
	// Members returns all members of the pool, failed and left ones included.
	Members func() []Member
	// Changed is a buffered channel that signals possible membership changes.
	Changed <-chan struct{}
	// Reachable probes a member directly.
	Reachable func(context.Context, Member) bool
	// Suspects delivers the names of members that missed a probe, well
	// before the pool declares them failed.
	Suspects <-chan string
	// Silent returns the node IDs of the servers that miss raft's heartbeats, and have done so for at least the given time.
	Silent func(time.Duration) []string
	// Unresponsive probes a suspected member for a while and reports whether every probe went
	// unanswered.
	Unresponsive func(ctx context.Context, name string) bool
	// Servers returns the servers that the leader can reach, itself included, by node ID. They ping the
	// members that gossip does not reach.
	Servers func() map[string]rpc.Caller
	// Unsynced asks a member over gossip whether it has check results that the catalog lacks. It returns false if ctx is done
	// before the member says yes.
	Unsynced func(ctx context.Context, name string) bool
	// Stays asks a member over gossip whether it runs and has not left. It returns false if ctx is done before the member says yes.
	Stays func(ctx context.Context, name string) bool
	// RestartSeen returns when this server first heard of a member's announced restart.
	RestartSeen func(name, id string) time.Time
	// Returning reports whether an agent waits to be let into a rebuilt site. It is nil unless the server is enrolled.
	Returning func(name string) bool
	// AskToSync asks a member's agent to compare its services and checks with the catalog. It must not block.
	AskToSync func(name string)
	// CheckDeparture has the pool find out whether a member has restarted in another datacenter. It must not block.
	CheckDeparture func(name string)
	// RestoredNodes decides on pings to absent nodes. Successive leaders may share it.
	RestoredNodes *RestoredNodes
	// GossipPort is this server's gossip port. It is logged for members whose port is unknown.
	GossipPort int
	// Cluster changes the raft configuration.
	Cluster Cluster
	// ClusterID returns this server's raft cluster ID.
	ClusterID func() string
	// Restored returns state.State.Restored.
	Restored func() uint64
	// PoolStarted is when this server joined the pool.
	PoolStarted time.Time
	// ForgetAfter is how long a registered member that the pool has never seen stays in the
	// catalog; 0 means forever.
	ForgetAfter time.Duration
	// NoteExpired is called before a node is dropped because it has been failed for ForgetAfter. It is optional.
	NoteExpired func(ctx context.Context, id, name string) error
	// KeepSessions gives the sessions of an unresponsive node a grace period (see Grace) instead of ending them at once.
	KeepSessions bool
	Log          *zap.Logger

	mu      sync.Mutex
	probing map[string]bool // suspects that are being probed
	recheck map[string]bool // members to check again after retryPause
	seen    map[string]bool // names of all members ever seen in the pool
	// failedSince holds, by node ID, when the pool saw each failed server fail. An entry outlasts the member until its node is dropped.
	failedSince map[string]time.Time

	reconciledRestore atomic.Uint64 // the result of Restored before the last reconciliation without an error

	// mayBeFormer holds the names of all live members; see mayBeFormerName.
	mayBeFormer map[string]bool

	pings     pings
	former    formerServers
	restore   lastRestore
	began     time.Time       // when the first reconciliation ran
	inherited map[string]bool // members that were failed, left or absent at the first reconciliation
	unproven  []string        // live members not yet sent to spread; refilled by each reconciliation
	spread    chan string     // members to probe as if they were suspects; nil until Run
	keptLog   logx.Throttle
}

// Run reconciles immediately, after each membership change and once a minute, until ctx is done.
func (r *Reconciler) Run(ctx context.Context) {
	full := time.NewTicker(interval)
	defer full.Stop()
	defer r.RestoredNodes.reset()
	var wg sync.WaitGroup
	defer wg.Wait()
	r.pings.added, r.pings.news, r.spread = make(chan struct{}, 1), make(chan struct{}, 1), make(chan string, maxProbes)
	wg.Go(func() { r.watchSuspects(ctx) })
	wg.Go(func() { r.watchPings(ctx) })
	for ctx.Err() == nil {
		r.mu.Lock()
		r.recheck = nil
		r.mu.Unlock()
		err := r.Reconcile(ctx)
		if err != nil && ctx.Err() == nil {
			r.Log.Error("failed to reconcile gossip members with the catalog; retrying. If it persists, run \"consul doctor\"",
				zap.Error(err))
		}
		soon := time.NewTimer(retryPause)
		if err == nil && !r.needsRecheck() {
			soon.Stop()
		}
		select {
		case <-r.Changed:
		case <-r.pings.news:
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

// Reconcile updates the catalog for the nodes that left the pool, and for each member. An
// error with one member does not delay the others; the first error is returned.
func (r *Reconciler) Reconcile(ctx context.Context) error {
	members, restored := r.Members(), r.Restored()
	r.noteNames(members)
	absent, first := r.reap(ctx, members)
	note := func(err error) {
		if first == nil {
			first = err
		}
	}
	unjudged, err := r.unjudged(ctx, members)
	note(err)
	members = slices.Concat(members, absent, unjudged)
	r.noteLost(members)
	probes, err := r.checkFormerServers(ctx, members)
	note(err)
	var verdicts map[string]lan.Verdict
	looked := make(chan struct{}) // only the probes of absent members wait for the look
	probes = append(probes, func() error {
		defer close(looked)
		verdicts = r.lookAtAbsent(ctx, members, restored)
		return nil
	})
	keptProbes := 0
	for _, m := range members {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		w := r.pings.of(m)
		switch {
		case m.Status == Leaving:
			r.recheckSoon(m.Name)
			if w.kept {
				r.pings.watch(m, true)
			}
			continue
		case m.Status == Absent:
			r.pings.watch(m, true)
			probes = append(probes, func() error {
				<-looked
				return r.failed(ctx, m, verdicts[m.Name])
			})
			continue
		case m.Status == Failed, m.Status == Left && w.kept:
			// A kept member is cut off from gossip, so it cannot refute a force-leave.
			r.pings.watch(m, true)
			probes = append(probes, func() error { return r.failed(ctx, m, lan.Ping) })
			continue
		case m.Status == Left:
			health, err := r.healthOfLeft(ctx, m)
			if health != nil {
				r.pings.watch(m, true)
				probes = append(probes, func() error { return r.left(ctx, m, health) })
			} else if err == nil {
				err = r.remove(ctx, m, "left")
			}
			note(err)
			continue
		}
		err := r.member(ctx, m)
		if !errors.Is(err, errProbeFirst) {
			note(err)
			if !w.kept {
				continue
			}
		}
		r.pings.watch(m, true)
		switch {
		case !errors.Is(err, errProbeFirst):
			if keptProbes < maxProbes && time.Since(w.probed) >= keptProbe {
				keptProbes++
				probes = append(probes, func() error { return r.probeKept(ctx, m) })
			}
		case r.isProbing(m.Name) && !w.answers():
			// Check again later, because checkSuspect does nothing if the member responds.
			r.recheckSoon(m.Name)
		default:
			probes = append(probes, func() error { return r.probeCritical(ctx, m) })
		}
	}
	note(runProbes(probes))
	r.mu.Lock()
	probing := maps.Clone(r.probing)
	r.mu.Unlock()
	r.pings.endPass(probing)
	if first == nil {
		r.reconciledRestore.Store(restored)
	}
	return first
}

// runProbes runs probes concurrently, because probing an unreachable member is slow. It returns the first error.
func runProbes(probes []func() error) error {
	var wg sync.WaitGroup
	errs := make([]error, len(probes))
	slots := make(chan struct{}, maxProbes)
	for i, probe := range probes {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			errs[i] = probe()
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// probeCritical probes a member that is alive in the pool, and that the catalog lists as critical or under another name.
func (r *Reconciler) probeCritical(ctx context.Context, m Member) error {
	r.recheckSoon(m.Name) // if the member is back, the next reconciliation ends the pings
	former, err := r.otherName(ctx, m)
	if err != nil {
		return err
	}
	reachable := r.Reachable(ctx, m)
	if former != "" && reachable { // the answer to a server's ping may be older than the catalog's name
		if err := r.rename(ctx, m, former); err != nil {
			return err
		}
		if err := r.alive(ctx, m, false); !errors.Is(err, errProbeFirst) {
			return err
		}
	}
	_, err = r.revive(ctx, m, reachable)
	return err
}

// probeKept checks whether gossip again reaches a member that is passing only through server pings. Call it only for members that
// the pool lists as alive.
func (r *Reconciler) probeKept(ctx context.Context, m Member) error {
	if r.Reachable(ctx, m) {
		r.release(m)
	} else {
		r.pings.update(m, func(w *watchedNode) { w.probed = time.Now() })
	}
	return nil
}

// noteLost refills r.unproven with the live members that gossip is assumed to reach. The first call also records the failed, left
// and absent members in r.inherited.
func (r *Reconciler) noteLost(members []Member) {
	var unproven []string
	lost := map[string]bool{}
	for _, m := range members {
		switch {
		case m.Status == Absent, (m.Status == Failed || m.Status == Left) && m.Pings && m.Server == nil:
			lost[m.Name] = true
		case m.Status == Alive && m.ID != r.Self && !r.pings.of(m).kept:
			unproven = append(unproven, m.Name)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unproven = unproven
	if r.began.IsZero() {
		r.began, r.inherited = time.Now(), lost
	}
}

// reap handles registered members that are missing from the pool, and returns those that must be probed.
//
// A member that was seen earlier is deregistered, unless it answers server pings. A member that was never seen may have died or
// left while all servers were down. It is marked critical when it does not respond, or does not join within unseenGrace, and is
// deregistered after ForgetAfter. Nodes without a serfHealth check were never members and are left alone. A renamed member is
// only probed, because the catalog may learn the new name before the pool does.
func (r *Reconciler) reap(ctx context.Context, members []Member) (absent []Member, err error) {
	known := make(map[string]bool, len(members))
	for _, m := range members {
		known[catalog.Fold(m.Name)] = true
	}
	r.mu.Lock()
	if r.seen == nil {
		r.seen = map[string]bool{}
	}
	maps.Copy(r.seen, known)
	r.noteFailedServers(members)
	met := maps.Clone(r.seen)
	r.mu.Unlock()
	out, err := rpc.Call(ctx, r.Caller, rpc.HealthState, &rpc.StateRequest{ReadOptions: local(), Members: true})
	if err != nil {
		return nil, err
	}
	r.restore.note(r.Restored())
	for _, c := range out.Checks {
		name := catalog.Fold(c.Node)
		if known[name] {
			continue
		}
		m, failed := r.reapOne(ctx, c, met[name], members)
		if m.ID != "" {
			absent = append(absent, m)
		}
		err = cmp.Or(err, failed)
	}
	return absent, err
}

// reapOne applies reap to the node of the serfHealth check c. The returned Member has an ID if the node must be probed.
func (r *Reconciler) reapOne(ctx context.Context, c *catalog.Check, met bool, members []Member) (Member, error) {
	node, _, err := r.lookup(ctx, c.Node)
	if err != nil || node == nil {
		return Member{}, err
	}
	m := Member{ID: node.ID, Name: node.Name, Address: node.Address, Status: Absent, renamed: isRenamed(node, met, members)}
	w, open := r.pings.of(m), min(time.Since(r.PoolStarted), time.Since(r.restore.at))
	// The previous leader may have kept this node passing through pings, and a new leader has no ping results yet.
	unheard := m.ID != "" && c.Status != catalog.Critical && (r.began.IsZero() || r.mayBeMoving(m))
	switch {
	case w.kept, w.answers(), unheard, m.renamed:
	case met || (r.ForgetAfter > 0 && open > r.ForgetAfter):
		if err := r.noteIfExpired(ctx, m, met); err != nil {
			return Member{}, err
		}
		return Member{}, r.removeReaped(ctx, m)
	case open > unseenGrace && c.Status != catalog.Critical:
		r.Log.Info("member has not been seen since this server started, marking health critical", zap.String("member", c.Node))
		err = r.critical(ctx, m.node())
	}
	return m, err
}

func joinPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
