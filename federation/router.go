package federation

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/internal/roundtrip"
	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/rpc/remote"
	"consul.internal/view"
	"go.uber.org/zap"
)

// Router sends each call to a server that can perform it. It implements rpc.Caller,
// rpc.Streamer and view.Source.
type Router struct {
	cfg    Config
	deps   Deps
	pool   pool
	push   *push.Client
	shared *push.Pool // a server's connections for subscriptions

	agents atomic.Pointer[push.Server] // the subscribed client agents; set by PingThrough

	mu           sync.Mutex
	sets         map[string]*serverSet // keyed by datacenter; always includes the local one
	relaySets    []*serverSet          // the sets that contain a possible relay; only a few if this server is behind a hub
	relayHistory relayHistory
	unsupported  map[string]bool // node IDs that warnUnsupported has logged

	unprobed   []Server        // new remote servers that have not been pinged yet
	probing    map[string]bool // node IDs with a ping in progress
	newServers chan struct{}   // signals that unprobed is not empty

	better chan Server // asks rebalance to move to a server; capacity 1

	hub atomic.Bool // this datacenter is a hub: some remote server has Spoke set

	callTimeout atomic.Int64 // current value of Config.CallTimeout

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

var _ interface {
	rpc.Caller
	rpc.Streamer
	view.Source
} = (*Router)(nil)

// New returns a Router with an empty server list. It can be used before Open, which only starts
// background rebalancing and probing.
func New(cfg Config, deps Deps) (*Router, error) {
	names, err := push.NewClient()
	if err != nil {
		return nil, err
	}
	if deps.Local == nil { // servers are pinged by RPC instead
		names.Pong, names.Answer = deps.Pong, deps.Answer
	}
	r := &Router{
		cfg: cfg, deps: deps, push: names, shared: names.NewPool(cfg.Heartbeat),
		pool: pool{own: cfg.Datacenter, dial: deps.Dial, conns: map[string]*remote.Conn{}, trips: map[string]*roundtrip.Estimate{}},
		sets: map[string]*serverSet{cfg.Datacenter: newServerSet(false)}, better: make(chan Server, 1),
		newServers: make(chan struct{}, 1), probing: map[string]bool{},
		relayHistory: relayHistory{
			last: map[string]string{}, failed: map[string]map[string]time.Time{}, unfit: map[string]time.Time{}, denied: map[string]denial{},
		},
	}
	r.pool.shared, r.pool.memory = r.shared, deps.Memory
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.SetCallTimeout(cfg.CallTimeout)
	return r, nil
}

// SetCallTimeout changes Config.CallTimeout for new calls.
func (r *Router) SetCallTimeout(d time.Duration) { r.callTimeout.Store(int64(d)) }

// Open starts the background work: periodic rebalancing on a client agent, or probing of remote
// servers on a server.
func (r *Router) Open(context.Context) error {
	if r.deps.Local == nil {
		r.wg.Go(r.rebalance)
	} else {
		r.wg.Go(r.probe)
	}
	return nil
}

// Close aborts all calls and streams to other servers.
func (r *Router) Close() error {
	r.cancel()
	r.wg.Wait()
	r.shared.Close()
	return r.pool.close()
}

// SetServers replaces the list of known servers across all datacenters. It may include this agent.
func (r *Router) SetServers(servers []Server) {
	byDC, byID := map[string][]Server{r.cfg.Datacenter: nil}, map[string]Server{}
	for _, sv := range servers {
		if r.ofOtherBranch(sv) {
			sv.ID = sv.Datacenter + "/" + sv.ID // connections are pooled by ID, and a branch can claim that of any server
		}
		if sv.ID != r.cfg.NodeID {
			byDC[sv.Datacenter] = append(byDC[sv.Datacenter], sv)
			byID[sv.ID] = sv
		}
	}
	r.hub.Store(slices.ContainsFunc(servers, func(sv Server) bool { return sv.Spoke }))
	var replaced []Server
	r.mu.Lock()
	r.warnUnsupported(servers)
	for dc, set := range r.sets {
		list, ok := byDC[dc]
		if set.replacedBy(list) {
			if ok { // abort calls if another cluster replaced dc, but let them finish if dc just left
				replaced = append(replaced, set.candidates()...)
			}
			set.end()
			ok = false
		}
		if !ok {
			delete(r.sets, dc)
			r.relayHistory.forget(dc)
		}
	}
	r.relaySets = nil
	for dc, list := range byDC {
		if r.sets[dc] == nil {
			r.sets[dc] = newServerSet(dc != r.cfg.Datacenter)
		}
		if slices.ContainsFunc(list, func(sv Server) bool { return !sv.Indirect && !sv.Spoke }) {
			r.relaySets = append(r.relaySets, r.sets[dc])
		}
		if fresh := r.sets[dc].set(list); dc != r.cfg.Datacenter {
			r.unprobed = append(r.unprobed, fresh...)
		}
	}
	if len(r.unprobed) > 0 {
		notify.Signal(r.newServers)
	}
	r.mu.Unlock()
	r.pool.abort(replaced)
	r.pool.retain(byID)
}

// Retire makes new calls to the server at an address use a new connection. Calls in progress finish.
func (r *Router) Retire(addr string) { r.pool.retire(addr) }

// ownServers returns the servers of the agent's datacenter.
func (r *Router) ownServers() *serverSet {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sets[r.cfg.Datacenter]
}

// Call routes an operation to a suitable server, retrying as needed. It implements rpc.Caller.
func (r *Router) Call(ctx context.Context, method string, in, out any) error {
	dc := rpc.DatacenterOf(in)
	if followed := r.deps.Followed(dc); followed != nil {
		return followed.Call(ctx, method, in, out)
	}
	t := newTask(r.deps.Contract[method], method, in, out, r.cfg.HoldTimeout)
	t.remote = r.isRemote(dc)
	if r.deps.Local == nil {
		t.limit(time.Duration(r.callTimeout.Load()))
	}
	if r.deps.Local != nil && !t.remote {
		t.waitMax = pauseMaxLocal
	}
	if t.blocking && r.deps.Local != nil && !t.remote {
		// A local blocking query enforces its own timeout, so save the memory that a deadline context
		// would cost for each query.
		if t.localErr = t.try(ctx, r.deps.Local); !t.retryable(t.localErr) {
			return t.localErr
		}
	}
	return r.retry(ctx, dc, t)
}

// retry repeats a call until it succeeds, fails permanently or reaches its deadline.
func (r *Router) retry(ctx context.Context, dc string, t *task) error {
	bounded := deadline.With(ctx, t.began.Add(t.longest), t.began.Add(t.queued))
	defer bounded.Cancel()
	for {
		err := r.attempt(bounded, dc, t)
		if errors.Is(err, fault.RateLimited) {
			t.limited = err
		}
		switch {
		case !t.retryable(err):
			return err
		case t.noRoute(err):
			return errUnreachable(dc, err)
		case ctx.Err() != nil:
			return t.canceled(context.Cause(ctx))
		case bounded.Err() != nil || !t.pause(bounded):
			if ctx.Err() != nil {
				return t.canceled(context.Cause(ctx))
			}
			if t.limited != nil {
				return t.limited // more useful than the timeout
			}
			if (t.longest < t.hold || bounded.Extended()) && expired(bounded) {
				return t.timedOut()
			}
			if t.remote && !t.leaderless && t.unknown == nil {
				return errUnreachable(dc, err)
			}
			return t.noLeader(dc)
		}
	}
}

// attempt makes one pass over the servers that could handle the call.
func (r *Router) attempt(ctx context.Context, dc string, t *task) error {
	if t.remote && r.deps.Local != nil {
		return r.callRemote(ctx, dc, t, 0)
	}
	return r.round(ctx, t)
}

// To returns a Caller bound to the server with the given node ID. Its calls are neither
// forwarded nor retried: that server either handles them or returns an error.
func (r *Router) To(id string) rpc.Caller { return single{r, id} }

type single struct {
	r  *Router
	id string
}

func (s single) Call(ctx context.Context, method string, in, out any) error {
	if s.id == s.r.cfg.NodeID && s.r.deps.Local != nil {
		return s.r.deps.Local.Call(ctx, method, in, out)
	}
	sv, ok := s.r.ownServers().find(s.id)
	if !ok {
		return fault.Newf(fault.Unavailable, "no server has the node ID %q: \"consul operator raft list-peers\" lists the servers", s.id)
	}
	c, err := s.r.pool.get(sv)
	if err != nil {
		return err
	}
	return c.Call(remote.WithHop(ctx, remote.MaxHop), method, in, out)
}

// Reachable reports whether any server of the agent's datacenter answers before ctx is done.
func (r *Router) Reachable(ctx context.Context) bool {
	return r.deps.Local != nil || r.firstToAnswer(ctx, r.ownServers().candidates()) >= 0
}

// firstToAnswer pings servers concurrently. It returns the index of the first one that answers
// before ctx is done, or -1.
func (r *Router) firstToAnswer(ctx context.Context, servers []Server) int {
	ctx, cancel := context.WithCancel(ctx)
	answers := make(chan int, len(servers))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i, sv := range servers {
		wg.Go(func() {
			if c, err := r.pool.get(sv); err != nil || c.Ping(ctx) != nil {
				i = -1
			}
			answers <- i
		})
	}
	for range servers {
		if i := <-answers; i >= 0 {
			return i
		}
	}
	return -1
}

// answeringFirst pings the servers and moves the first responder to the front. Failures tend to
// be correlated, and trying each unresponsive server in turn would cost a full timeout.
func (r *Router) answeringFirst(ctx context.Context, set *serverSet, servers []Server) {
	ctx, cancel := rpc.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if i := r.firstToAnswer(ctx, servers); i > 0 {
		servers[0], servers[i] = servers[i], servers[0]
		set.prefer(servers[0].ID)
	}
}

// round tries each possible server once. It returns the first result, or the last error.
func (r *Router) round(ctx context.Context, t *task) error {
	set, asked := r.ownServers(), ""
	err := fault.Newf(fault.NoLeader, "No cluster leader")
	if local := r.deps.Local; local != nil {
		if err, t.localErr = t.localErr, nil; err == nil {
			err = t.try(ctx, local)
		}
		if !t.retryable(err) {
			return err
		}
		if id := local.LeaderID(); errors.Is(err, fault.NotLeader) {
			if leader, ok := set.find(id); ok {
				asked = id
				if err = r.askLeader(ctx, set, leader, t); !t.retryable(err) {
					return err
				}
			}
		}
		if errors.Is(err, fault.Unknown) || !t.mayAsk() || (r.deps.MayBeCopy != nil && r.deps.MayBeCopy()) {
			return err // try the local server again first: there may be a new leader
		}
	}
	others := set.candidates()
	if len(others) == 0 && r.deps.Local == nil {
		return t.stop(fault.Newf(fault.NoLeader, "No known Consul servers"))
	}
	for i, sv := range others {
		if sv.ID == asked {
			continue
		}
		if ctx.Err() != nil {
			break
		}
		began := time.Now()
		if err = r.ask(ctx, set, sv, t); !t.retryable(err) {
			if t.remote && i > 0 && !errors.Is(err, fault.NoRoute) && !errors.Is(err, fault.Unknown) {
				select {
				case r.better <- sv: // it reaches the datacenter that the servers before it did not
				default:
				}
			}
			break
		}
		// A slow failure is a sign of a partition. The server may have waited for a leader that is cut off, or the call may have
		// joined another call's dial.
		slow := time.Since(began) >= firstTry/2 && (remote.Lost(err) || !t.remote)
		if rest := others[i+1:]; len(rest) > 1 && !t.blocking && slow {
			r.answeringFirst(ctx, set, rest)
		}
	}
	return err
}

// ask calls one server and records the result.
func (r *Router) ask(ctx context.Context, set *serverSet, sv Server, t *task) error {
	return r.askAt(ctx, set, sv, t, 1)
}

// askAt is like ask but sends the given hop count.
func (r *Router) askAt(ctx context.Context, set *serverSet, sv Server, t *task, hop int) error {
	c, err := r.pool.get(sv)
	if err != nil {
		return err
	}
	err = t.try(remote.WithHop(ctx, hop), r.deps.Gate.To(sv.Datacenter, c))
	switch {
	case expired(ctx): // the caller has given up, which says nothing about sv
	case t.remote && r.deps.Local == nil && !remote.Lost(err):
		// An outage of another datacenter must not move a client agent's local calls to a server that has not cached its tokens.
		// Even clearing an old failure of sv could do so, because sv may be ahead of the current server in the list.
	default:
		r.recordResult(set, sv, err)
	}
	return err
}

// askLeader is like ask, but cancels an idempotent, non-blocking call if the local server learns
// that sv is no longer the leader.
func (r *Router) askLeader(ctx context.Context, set *serverSet, sv Server, t *task) error {
	if !t.idempotent || t.blocking {
		return r.ask(ctx, set, sv, t)
	}
	led, done := r.whileLeads(ctx, sv.ID)
	defer done()
	return r.ask(led, set, sv, t)
}

var errOtherLeader = errors.New("the call to the leader was cancelled, because another server was elected meanwhile; try again")

// whileLeads returns a context that is canceled when the local server no longer considers id
// the leader. It polls every leaderLook, so most calls finish before the first check.
func (r *Router) whileLeads(ctx context.Context, id string) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var look func()
	look = func() {
		switch {
		case ctx.Err() != nil:
		case r.deps.Local.LeaderID() != id:
			cancel(errOtherLeader)
		default:
			time.AfterFunc(leaderLook, look)
		}
	}
	first := time.AfterFunc(leaderLook, look)
	return ctx, func() {
		first.Stop()
		cancel(context.Canceled)
	}
}

// recordResult updates the order of the servers after a call.
func (r *Router) recordResult(set *serverSet, sv Server, err error) {
	switch {
	case remote.Lost(err):
		r.deps.Logger.Debug("a server did not answer; it is tried last for a while", zap.String("server", sv.Name), zap.Error(err))
		set.demote(sv.ID, true)
	case errors.Is(err, fault.NoLeader), errors.Is(err, fault.NotLeader), errors.Is(err, fault.Unavailable):
		set.demote(sv.ID, false) // sv is responsive, but another server may be able to reach the leader
	default:
		set.answered(sv.ID)
	}
}

// rebalance periodically switches a client agent to another server, to even out the load after
// servers are added or removed.
func (r *Router) rebalance() {
	for {
		t := time.NewTimer(r.moveInterval())
		select {
		case <-r.ctx.Done():
			t.Stop()
			return
		case <-t.C:
			r.move(r.ownServers().shuffled()...)
		case sv := <-r.better:
			r.move(sv)
		}
	}
}

// moveInterval returns how long this client agent uses its current server.
func (r *Router) moveInterval() time.Duration {
	d := rebalanceMin + rand.N(rebalanceMax-rebalanceMin)
	perSecond := movesPerServer * max(r.ownServers().len(), 1)
	return max(d, time.Duration(r.deps.ClusterSize())*time.Second/time.Duration(perSecond))
}

// move switches to the first of some servers that answers a ping. Calls stay on the current server until then.
func (r *Router) move(servers ...Server) {
	set := r.ownServers()
	for _, sv := range servers {
		c, err := r.pool.get(sv)
		if err != nil {
			return
		}
		ctx, cancel := context.WithTimeout(r.ctx, probeTimeout)
		err = c.Ping(ctx)
		if err == nil && r.deps.Token != nil {
			// Warm the new server's ACL cache. Resolving the DNS token may need a call to a distant primary datacenter, which is
			// too slow for a DNS query.
			_, _ = rpc.Call(ctx, c, rpc.ACLResolve, &rpc.ACLResolveRequest{Target: rpc.Target{Token: r.deps.Token()}})
		}
		cancel()
		if r.ctx.Err() != nil {
			return
		}
		if err == nil {
			set.prefer(sv.ID)
			return
		}
		r.recordResult(set, sv, err)
	}
}
