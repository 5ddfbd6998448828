package zonecopy

import (
	"context"
	"maps"
	"net"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
)

const (
	// transfersAtOnce is how many transfers one primary gets at a time. BIND and Windows refuse more than about 10.
	transfersAtOnce = 4
	// startGap is the time between the first checks of two zones.
	startGap = 10 * time.Millisecond
)

// Change returns a patch of a zone, and the zone after it.
type Change func(z *dnszone.Zone, at dnszone.Stamp) (*dnszone.Patch, *dnszone.Zone, error)

// Deps holds a Copier's dependencies.
type Deps struct {
	// Zone and Key return the object with a canonical name, or nil.
	Zone func(name string) *dnszone.Zone
	Key  func(name string) *dnszone.TSIGKey
	// Write commits a change of a secondary zone, while no other write to a zone runs.
	Write func(ctx context.Context, name string, change Change) error
	// Dial connects by TCP.
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Domain string // the agent's
	Log    *zap.Logger
}

// Outcome is the result of a check.
type Outcome string

// The outcomes.
const (
	Unchanged   Outcome = "unchanged"
	Incremental Outcome = "incremental"
	Full        Outcome = "full"
	Held        Outcome = "held"
	Failed      Outcome = "failed"
)

// Copier keeps the secondary zones up to date while Run runs.
type Copier struct {
	deps Deps
	wg   sync.WaitGroup

	mu      sync.Mutex
	ctx     context.Context // nil unless Run runs
	workers map[string]*worker
	slots   map[string]chan struct{} // by primary
	counts  map[Outcome]uint64
}

// New returns a Copier.
func New(deps Deps) *Copier { return &Copier{deps: deps, counts: map[Outcome]uint64{}} }

// Counts returns the number of checks with each outcome.
func (c *Copier) Counts() map[Outcome]uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.counts)
}

func (c *Copier) count(o Outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[o]++
}

// Run copies zones until ctx is done. The function zones returns all zones, and a function that waits for a change of them or for
// the end of ctx.
func (c *Copier) Run(ctx context.Context, zones func() (all []*dnszone.Zone, wait func())) {
	c.mu.Lock()
	c.ctx, c.workers, c.slots = ctx, map[string]*worker{}, map[string]chan struct{}{}
	for ctx.Err() == nil {
		all, wait := zones() // under the lock, so that the list has the zones that Check has started
		c.assignWorkers(all)
		c.mu.Unlock()
		wait()
		c.mu.Lock()
	}
	c.ctx, c.workers = nil, nil
	c.mu.Unlock()
	c.wg.Wait()
}

// assignWorkers gives each secondary zone a follower, and stops the others. The caller holds c.mu.
func (c *Copier) assignWorkers(all []*dnszone.Zone) {
	wanted := map[string]bool{}
	var delay time.Duration
	for _, z := range all {
		if z.Settings.Type() != dnszone.Secondary {
			continue
		}
		wanted[z.Name] = true
		if f := c.workers[z.Name]; f == nil || !f.hasSource(z) {
			delay += startGap
			c.start(z, delay)
		}
	}
	for name, f := range c.workers {
		if !wanted[name] {
			f.stop()
			delete(c.workers, name)
		}
	}
}

// start replaces the follower of a zone. The caller holds c.mu.
func (c *Copier) start(z *dnszone.Zone, delay time.Duration) *worker {
	if old := c.workers[z.Name]; old != nil {
		old.stop()
	}
	f := &worker{Copier: c, head: z.Head, notified: make(chan struct{}, 1), checked: make(chan bool, 1), idle: make(chan struct{}, 1)}
	f.idle <- struct{}{}
	ctx, stop := context.WithCancel(c.ctx)
	c.workers[z.Name], f.stop = f, stop
	c.wg.Go(func() { f.run(ctx, delay) })
	return f
}

// Check begins a check of a zone at once, and waits for its end or for that of ctx. It reports whether the check has ended.
func (c *Copier) Check(ctx context.Context, name string) bool {
	f := c.restart(name)
	if f == nil {
		return false
	}
	select {
	case complete := <-f.checked:
		return complete
	case <-ctx.Done():
		return false
	}
}

// CatchUp is like Check, but first lets a running check end, because its transfer may take longer than any one caller waits.
// It waits for each of the two checks up to a limit.
func (c *Copier) CatchUp(ctx context.Context, name string, limit time.Duration) bool {
	if f := c.worker(name); f != nil {
		select {
		case <-f.idle:
			f.idle <- struct{}{}
		case <-time.After(limit):
			return false
		case <-ctx.Done():
			return false
		}
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return c.Check(ctx, name)
}

// restart gives a secondary zone a new follower, or returns nil.
func (c *Copier) restart(name string) *worker {
	c.mu.Lock()
	defer c.mu.Unlock()
	if z := c.deps.Zone(name); c.ctx != nil && z != nil && z.Settings.Type() == dnszone.Secondary {
		return c.start(z, 0)
	}
	return nil
}

// worker returns the follower of a zone, or nil.
func (c *Copier) worker(name string) *worker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.workers[name]
}

// Notify makes a zone's next check come soon. It does not block.
func (c *Copier) Notify(name string) {
	if f := c.worker(name); f != nil {
		select {
		case f.notified <- struct{}{}:
		default: // one check covers all
		}
	}
}

// Accept commits the held transfer with an ID.
func (c *Copier) Accept(ctx context.Context, name, id string) error {
	var held *fetched
	if f := c.worker(name); f != nil {
		held = f.held.Load()
	}
	err := c.deps.Write(ctx, name, func(z *dnszone.Zone, at dnszone.Stamp) (*dnszone.Patch, *dnszone.Zone, error) {
		var problem string
		switch {
		case z.Copy.Held.ID == "":
			problem = "no transfer is held"
		case z.Copy.Held.ID != id:
			problem = "another transfer is held now: " + z.Copy.Error
		case held == nil || held.held.ID != id:
			problem = "the leader has changed, and has yet to fetch the held transfer again; try again when the primary answers"
		default:
			return held.commit(z, at)
		}
		return nil, nil, fault.Newf(fault.Conflict, "DNS zone %s: %s", dnszone.Display(name), problem)
	})
	if err == nil {
		c.restart(name)
	}
	return err
}

// slot waits until a primary may get one more transfer.
func (c *Copier) slot(ctx context.Context, primary string) (release func(), err error) {
	c.mu.Lock()
	slots := c.slots[primary]
	if slots == nil {
		slots = make(chan struct{}, transfersAtOnce)
		c.slots[primary] = slots
	}
	c.mu.Unlock()
	select {
	case slots <- struct{}{}:
		return func() { <-slots }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
