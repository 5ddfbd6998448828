package zonecopy

import (
	"context"
	"maps"
	"net"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/model/dnszone"
)

const (
	// transfersAtOnce limits concurrent transfers from one primary name server. BIND and Windows refuse more than about 10.
	transfersAtOnce = 4
	// startGap staggers the initial serial checks: each zone starts this long after the previous one.
	startGap = 10 * time.Millisecond
)

// Change computes a patch for z. It returns the patch and the patched zone.
type Change func(z *dnszone.Zone, at dnszone.Stamp) (*dnszone.Patch, *dnszone.Zone, error)

type Deps struct {
	// Zone and Key look up a zone or a TSIG key by its canonical name. They return nil if it does not exist.
	Zone func(name string) *dnszone.Zone
	Key  func(name string) *dnszone.TSIGKey
	// Write commits a change of a secondary zone, while no other write to a zone runs.
	Write func(ctx context.Context, name string, change Change) error
	// Dial connects by TCP.
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Domain string // the agent's DNS domain
	Log    *zap.Logger
}

// Outcome is the result of checking a secondary zone for a new version.
type Outcome string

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
	slots   map[string]chan struct{} // semaphores for transfers, by primary address
	counts  map[Outcome]uint64
}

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

// Run keeps the secondary zones up to date until ctx is done. The zones callback returns all zones, and a wait function that blocks
// until a zone changes or ctx is done.
func (c *Copier) Run(ctx context.Context, zones func() (all []*dnszone.Zone, wait func())) {
	c.mu.Lock()
	c.ctx, c.workers, c.slots = ctx, map[string]*worker{}, map[string]chan struct{}{}
	for ctx.Err() == nil {
		all, wait := zones() // read under the lock, so that the list includes every zone for which Check has started a worker
		c.assignWorkers(all)
		c.mu.Unlock()
		wait()
		c.mu.Lock()
	}
	c.ctx, c.workers = nil, nil
	c.mu.Unlock()
	c.wg.Wait()
}

// assignWorkers makes sure that each secondary zone has a worker, and stops all other workers. The caller holds c.mu.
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

// start starts a worker for z, and stops any previous one. The caller holds c.mu.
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

// Check checks a zone for a new version at once. It waits until the check finishes or ctx is done, and reports whether the check
// finished.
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

// CatchUp is like Check, but lets a running check finish first instead of canceling it. A long transfer could otherwise be
// restarted by every caller and never complete. limit applies to each of the two checks.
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

// restart starts and returns a new worker for a zone. It returns nil if the zone is not a secondary zone or Run is not running.
func (c *Copier) restart(name string) *worker {
	c.mu.Lock()
	defer c.mu.Unlock()
	if z := c.deps.Zone(name); c.ctx != nil && z != nil && z.Settings.Type() == dnszone.Secondary {
		return c.start(z, 0)
	}
	return nil
}

// worker returns the worker of a zone, or nil.
func (c *Copier) worker(name string) *worker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.workers[name]
}

// Notify schedules an early check of a zone. It does not block.
func (c *Copier) Notify(name string) {
	if f := c.worker(name); f != nil {
		notify.Signal(f.notified)
	}
}

// Accept commits the transfer with the given ID, which was held for an operator's approval.
func (c *Copier) Accept(ctx context.Context, name, id string) error {
	var held *pendingTransfer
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

// slot waits until fewer than transfersAtOnce transfers from primary are running, and reserves a slot.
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
