package gossip

import (
	"context"
	"errors"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"github.com/hashicorp/serf/coordinate"
	"github.com/hashicorp/serf/serf"
)

// Join exchanges state with the agents at addrs, such as "10.0.0.1:8301", merging their pool with
// this one. It returns how many answered, and an error only if none did. If ignoreOld is set, user
// events sent before the join are not delivered.
func (p *Pool) Join(ctx context.Context, addrs []string, ignoreOld bool) (int, error) {
	if err := p.usable(); err != nil {
		return 0, err
	}
	if len(addrs) == 0 {
		return 0, fault.Newf(fault.Invalid, "no address to join: give the address of a running agent")
	}
	there, errs := addrs, []error(nil)
	if len(addrs) > 1 {
		began := time.Now()
		var failed map[string]error
		there, failed = p.prober.reachable(ctx, addrs, p.cfg.Timers.DialTimeout)
		for _, addr := range slices.Sorted(maps.Keys(failed)) {
			errs = append(errs, p.unreachable(addr, began, failed[addr]))
		}
	}
	if len(there) == 0 {
		return 0, fault.With(fault.Unavailable, errors.Join(errs...))
	}
	if p.beforeJoin != nil {
		p.beforeJoin(ctx, there)
	}
	type result struct {
		n   int
		err error
	}
	done := make(chan result, 1)
	if !p.tasks.Go(func() {
		n, err := p.joinQuickestFirst(there, ignoreOld)
		if n == 0 && errors.Is(err, fault.Denied) && p.adoptConfiguredKey(ctx, there) {
			n, err = p.joinBatch(there, ignoreOld)
		}
		done <- result{n, err}
	}) {
		return 0, errClosed
	}
	select {
	case r := <-done:
		if r.n > 0 {
			return r.n, nil
		}
		return 0, errors.Join(append(errs, r.err)...)
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func (p *Pool) joinQuickestFirst(addrs []string, ignoreOld bool) (joined int, err error) {
	for batch := range p.QuickestFirst(addrs) { // each call of serf's Join costs a broadcast
		n, failure := p.joinBatch(batch, ignoreOld)
		joined, err = joined+n, errors.Join(err, failure)
	}
	return joined, err
}

// QuickestFirst yields batches of addresses in the order in which they answer a ping, and unresponsive ones last. The order matters
// because serf joins one address at a time. A frozen agent accepts the connection, and would delay all other joins by the stream
// timeout.
func (p *Pool) QuickestFirst(addrs []string) iter.Seq[[]string] {
	if len(addrs) == 1 {
		return slices.Chunk(addrs, 1)
	}
	return func(yield func([]string) bool) {
		pinged := make(chan string, len(addrs))
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, addr := range addrs {
			wg.Go(func() {
				if at, err := netip.ParseAddrPort(addr); err == nil {
					_, _ = p.prober.ping("", at) // only the order in which the pings return matters
				}
				pinged <- addr
			})
		}
		for left := len(addrs); left > 0; {
			batch := []string{<-pinged}
			for len(pinged) > 0 {
				batch = append(batch, <-pinged)
			}
			if left -= len(batch); !yield(batch) {
				return
			}
		}
	}
}

// serfJoin serializes calls to serf's Join. Unlike a wait for serf's own lock, the wait here is
// interrupted when the pool closes.
func (p *Pool) serfJoin(addrs []string, ignoreOld bool) (int, error) {
	select {
	case p.joining <- struct{}{}:
		defer func() { <-p.joining }()
	case <-p.ctx.Done():
		return 0, errClosed
	}
	return p.serf.Join(addrs, ignoreOld)
}

// Reachable returns the addresses that accept a connection. Unlike Join, it does not delay other joins.
func (p *Pool) Reachable(ctx context.Context, addrs []string) []string {
	there, _ := p.prober.reachable(ctx, addrs, p.cfg.Timers.DialTimeout) // the errors only describe the unreachable addresses
	return there
}

// othersWait is how long reachable waits for the remaining addresses once one has answered. It
// allows for one lost packet, which the kernel retransmits after a second.
const othersWait = 1500 * time.Millisecond

// cancelAfter cancels the remaining attempts some time after the first one has succeeded.
type cancelAfter struct {
	wait   time.Duration
	cancel context.CancelFunc
	once   sync.Once
	timer  *time.Timer
}

func (c *cancelAfter) start() { c.once.Do(func() { c.timer = time.AfterFunc(c.wait, c.cancel) }) }

// stop releases the timer. All calls of start must have returned.
func (c *cancelAfter) stop() {
	if c.timer != nil {
		c.timer.Stop()
	}
}

// reachable returns the addresses that accept a connection, and an error for each that does not. It dials them concurrently.
// memberlist dials one at a time, so each stale address would delay a join by a full timeout.
func (p *prober) reachable(ctx context.Context, addrs []string, within time.Duration) (there []string, failed map[string]error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	results := make([]error, len(addrs))
	var wg sync.WaitGroup
	enough := cancelAfter{wait: othersWait, cancel: cancel}
	defer enough.stop()
	for i, addr := range addrs {
		wg.Go(func() {
			c, err := p.network.Dial(ctx, addr)
			if err == nil {
				enough.start()
				err = c.Close()
			}
			results[i] = err
		})
	}
	wg.Wait()
	failed = map[string]error{}
	for i, err := range results {
		if err != nil {
			failed[addrs[i]] = err
		} else {
			there = append(there, addrs[i])
		}
	}
	return there, failed
}

// Leave announces that this member is leaving and waits until the message is sent or ctx is done.
// The pool stays open and answers probes while the message spreads.
func (p *Pool) Leave(ctx context.Context) error {
	p.mu.Lock()
	if p.closed || p.serf == nil {
		p.mu.Unlock()
		return errClosed
	}
	done, announced := make(chan error, 2), make(chan struct{})
	p.leaving.Add(2)
	p.left.Store(true)
	p.tasks.Go(func() {
		defer p.leaving.Done()
		defer close(announced)
		p.filter.pace.messagePending()
		done <- p.announceLeave(p.serf.Leave)
	})
	p.tasks.Go(func() {
		defer p.leaving.Done()
		select {
		case <-announced:
		case <-time.After(snapshotWait):
			if p.serf.State() == serf.SerfLeaving && p.Local().Status == StatusAlive {
				done <- p.announceLeave(p.leaveWithoutSnapshot)
			}
		}
	})
	p.mu.Unlock()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// snapshotWait is how long a leave waits for serf's snapshot file. Serf sends nothing while an earlier write to that file hangs.
const snapshotWait = time.Second

// leaveWithoutSnapshot sends the two messages of serf's Leave, which has begun and waits for the disk.
func (p *Pool) leaveWithoutSnapshot() error {
	_ = p.serf.RemoveFailedNode(p.cfg.Name) // like serf, go on after a timeout
	_ = p.serf.Memberlist().Leave(p.cfg.Timers.BroadcastTimeout)
	return nil
}

// announceLeave leaves the pool and then broadcasts a second leave message. A push/pull can give a peer the first message's Lamport
// time before the message itself arrives. That peer ignores the first message, and would list this member as failed.
func (p *Pool) announceLeave(leave func() error) error {
	if err := leave(); err != nil {
		return err
	}
	spread := time.After(p.cfg.Timers.LeavePropagateDelay)
	_ = p.serf.RemoveFailedNode(p.cfg.Name) // if this times out, the next push/pull corrects the peers
	<-spread
	return nil
}

// ForceLeave marks a failed member as left or, if prune is set, removes it entirely. A member that is still running stays alive.
func (p *Pool) ForceLeave(name string, prune bool) error {
	if err := p.usable(); err != nil {
		return err
	}
	m, ok := p.Member(name)
	if !ok {
		return fault.Newf(fault.NotFound, "agent: No node found with name '%s'", name)
	}
	remove := p.serf.RemoveFailedNode
	switch {
	case prune && m.Status == StatusAlive && p.answers(m): // a running member cannot refute a prune, so postpone it
		p.tasks.Go(func() { p.pruneIfStopped(name) })
		return nil
	case prune:
		remove = p.serf.RemoveFailedNodePrune
	}
	p.filter.pace.messagePending()
	defer notify.Signal(p.leaves) // serf broadcasts nothing if the target was the only other live member
	if err := remove(name); err != nil {
		return fault.With(fault.Unavailable, err)
	}
	return nil
}

// serfMembers returns all members, unordered. The caller must not modify their tags.
func (p *Pool) serfMembers() []serf.Member {
	if p.serf == nil {
		return nil
	}
	return p.serf.Members()
}

// alone reports whether no other member is alive. Because it is called after every event, it
// avoids a scan of the members.
func (p *Pool) alone() bool { return p.alive.Load() <= 1 }

// IsAlone reports whether no other member is alive.
func (p *Pool) IsAlone() bool { return p.alone() }

// Size returns the number of members, including recently failed ones.
func (p *Pool) Size() int {
	if p.serf == nil {
		return 0
	}
	return p.serf.NumNodes()
}

// Members returns all members regardless of status, sorted by name.
func (p *Pool) Members() []Member {
	known := p.serfMembers()
	if known == nil {
		return nil
	}
	out := make([]Member, len(known))
	for i, m := range known {
		out[i] = fromSerf(m)
	}
	p.absences.date(out)
	sortMembers(out)
	return out
}

// Member returns the named member and reports whether it exists.
func (p *Pool) Member(name string) (Member, bool) {
	for _, m := range p.serfMembers() {
		if m.Name == name {
			return fromSerf(m), true
		}
	}
	return Member{}, false
}

// Local returns this agent's own member record.
func (p *Pool) Local() Member {
	m, _ := p.Member(p.cfg.Name)
	return m
}

// Advertised returns the address that other members use.
func (p *Pool) Advertised() netip.AddrPort { return p.transport.advertise }

// Previous returns the members that were read from SnapshotPath and ContactsPath at startup.
func (p *Pool) Previous() []Remembered { return p.previous }

// SetTags replaces this member's tags, and waits until the message is sent.
func (p *Pool) SetTags(tags map[string]string) error {
	defer p.lockTags()()
	return p.setTags(tags)
}

// lockTags serializes changes of the tags. Each change holds the lock for at most the broadcast timeout. Serf's SetTags has no
// lock, so older tags could otherwise overwrite newer ones (hashicorp/serf issue 621).
func (p *Pool) lockTags() (unlock func()) {
	p.tagging <- struct{}{}
	return func() { <-p.tagging }
}

func (p *Pool) setTags(tags map[string]string) error {
	if err := p.usable(); err != nil {
		return err
	}
	p.tags.mu.Lock()
	start := p.tags.m[tagStart]
	p.tags.m = map[string]string{}
	for k, v := range tags {
		p.tags.m[k] = v
	}
	p.tags.m[tagStart] = start
	p.tags.mu.Unlock()
	p.filter.pace.messagePending()
	if err := p.serf.SetTags(p.tagsWithStart(0)); err != nil {
		return fault.With(fault.Unavailable, err)
	}
	return nil
}

// SetTag is like SetTags, but changes one tag.
func (p *Pool) SetTag(name, value string) error {
	return p.EditTags(func(tags map[string]string) { tags[name] = value })
}

// EditTags calls edit on a copy of this member's tags, and applies the result like SetTags. It does nothing if the tags are
// unchanged.
func (p *Pool) EditTags(edit func(tags map[string]string)) error {
	defer p.lockTags()()
	p.tags.mu.Lock()
	old, tags := maps.Clone(p.tags.m), maps.Clone(p.tags.m)
	p.tags.mu.Unlock()
	if edit(tags); maps.Equal(tags, old) {
		return nil
	}
	return p.setTags(tags)
}

// Events returns the channel on which events are delivered. A slow reader may miss intermediate
// changes, but never a member's latest state.
func (p *Pool) Events() <-chan Event { return p.queue.out }

// UserEvent sends an event to all members, including this one.
func (p *Pool) UserEvent(name string, payload []byte, coalesce bool) error {
	if err := p.usable(); err != nil {
		return err
	}
	p.filter.pace.messagePending()
	if err := p.serf.UserEvent(name, payload, coalesce); err != nil {
		return fault.With(fault.Invalid, err)
	}
	return nil
}

// Keys returns the number of installed gossip keys. It is 0 without encryption.
func (p *Pool) Keys() int {
	if p.keys == nil {
		return 0
	}
	return len(p.keys.GetKeys())
}

// Stats returns serf's statistics under the names that Consul uses.
func (p *Pool) Stats() map[string]string {
	if p.serf == nil {
		return map[string]string{}
	}
	return p.serf.Stats()
}

// Coordinate is a Vivaldi network coordinate. The distance between two coordinates estimates the
// round-trip time. All values are in seconds, except Error, which is dimensionless.
type Coordinate struct {
	Vec        []float64
	Error      float64
	Adjustment float64
	Height     float64
}

// DistanceTo returns the estimated round-trip time, or 0 if the coordinates are not compatible.
func (c Coordinate) DistanceTo(other Coordinate) time.Duration {
	a, b := coordinate.Coordinate(c), coordinate.Coordinate(other)
	if !a.IsValid() || !b.IsValid() || !a.IsCompatibleWith(&b) {
		return 0
	}
	return a.DistanceTo(&b)
}

// Coordinate returns this member's network coordinate.
func (p *Pool) Coordinate() (Coordinate, error) {
	if err := p.usable(); err != nil {
		return Coordinate{}, err
	}
	c, err := p.serf.GetCoordinate()
	if err != nil {
		return Coordinate{}, fault.With(fault.Unavailable, err)
	}
	return Coordinate(*c), nil
}

// CachedCoordinate returns the named member's last known network coordinate.
func (p *Pool) CachedCoordinate(name string) (Coordinate, bool) {
	if p.usable() != nil {
		return Coordinate{}, false
	}
	c, ok := p.serf.GetCachedCoordinate(name)
	if !ok {
		return Coordinate{}, false
	}
	return Coordinate(*c), true
}
