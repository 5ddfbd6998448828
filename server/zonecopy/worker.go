package zonecopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"consul.internal/internal/logx"
	"consul.internal/internal/sleep"
	"consul.internal/model/dnszone"
)

const (
	// checkGap is the minimum time between two checks of a zone, however many NOTIFY messages arrive.
	checkGap = time.Second
	// heldGap replaces checkGap while a transfer is held for approval, so that an operator can accept the transfer before a newer
	// one replaces it.
	heldGap = 30 * time.Second
	// logInterval is the minimum time between two warnings about a zone.
	logInterval = 10 * time.Minute
)

// worker copies one zone from one source.
type worker struct {
	*Copier
	head     dnszone.Head // the zone's head when the worker started
	stop     context.CancelFunc
	notified chan struct{}
	checked  chan bool     // receives whether the first check completed
	idle     chan struct{} // holds a value while no check is running
	held     atomic.Pointer[pendingTransfer]

	// Only run uses the fields below.
	contact  time.Time // time of this worker's last successful check, or zero
	failures int       // consecutive failed checks
	warnings logx.Throttle
}

// pendingTransfer is a transfer that has yet to be committed.
type pendingTransfer struct {
	copy    *dnszone.Copy
	from    string
	at      time.Time
	outcome Outcome
	held    dnszone.HeldTransfer // set if an operator must accept the transfer
	why     string               // why the transfer is held
}

func (t *pendingTransfer) commit(z *dnszone.Zone, at dnszone.Stamp) (*dnszone.Patch, *dnszone.Zone, error) {
	status := dnszone.CopyStatus{From: t.from}
	timersOf(t.copy.SOA).note(&status, t.at)
	return z.Copied(t.copy, status, at)
}

// hasSource reports whether z is still the zone that the worker was started for, with the same source settings.
func (f *worker) hasSource(z *dnszone.Zone) bool {
	return z != nil && z.CreateIndex == f.head.CreateIndex && z.Settings.Source.Same(f.head.Settings.Source)
}

func (f *worker) run(ctx context.Context, delay time.Duration) {
	var gap, interval time.Duration
	if sleep.For(ctx, delay) {
		gap, interval = f.check(ctx)
	}
	f.checked <- ctx.Err() == nil
	for ctx.Err() == nil && sleep.For(ctx, gap) {
		select {
		case <-f.notified:
		case <-time.After(interval - gap):
		case <-ctx.Done():
			return
		}
		gap, interval = f.check(ctx)
	}
}

// check brings the zone and its status up to date. It returns the minimum and maximum delay until the next check.
func (f *worker) check(ctx context.Context) (gap, interval time.Duration) {
	<-f.idle
	defer func() { f.idle <- struct{}{} }()
	z := f.deps.Zone(f.head.Name)
	if !f.hasSource(z) { // The zone was deleted or its source has changed. Run will stop this worker, unless that change is undone first.
		return checkGap, minInterval
	}
	t, err := f.ask(ctx, z)
	if t != nil && t.why == "" {
		if err = f.write(ctx, z, t.commit); err == nil {
			f.succeeded(z, t)
			return checkGap, timersOf(t.copy.SOA).refresh
		}
	}
	if ctx.Err() != nil {
		return 0, 0
	}
	times, status := timersOf(z.SOA()), z.Copy
	gap, interval = checkGap, times.refresh
	switch {
	case errors.Is(err, dnszone.ErrOtherBase):
		return checkGap, checkGap
	case err != nil:
		f.failed(Failed, err.Error())
		if f.held.Load() == nil { // while a transfer is held, keep the error that says how to accept it
			status.Held, status.Error = dnszone.HeldTransfer{}, err.Error()
		}
		interval = sleep.Doubled(f.failures, minInterval, times.retry)
	case t != nil:
		f.held.Store(t)
		f.failed(Held, t.why)
		status.Held, status.Error = t.held, t.why
		gap, interval = heldGap, times.retry
	default:
		f.succeeded(z, nil)
		status.Held, status.Error = dnszone.HeldTransfer{}, ""
	}
	stored := time.Unix(int64(z.Copy.Contact), 0)
	if status.Error == z.Copy.Error && f.contact.Sub(stored) < times.contactLag() {
		return gap, interval
	}
	if f.contact.After(stored) {
		times.note(&status, f.contact)
	}
	err = f.write(ctx, z, func(z *dnszone.Zone, at dnszone.Stamp) (*dnszone.Patch, *dnszone.Zone, error) {
		return z.Copied(nil, status, at)
	})
	if err != nil {
		interval = minInterval
	}
	return gap, interval
}

// write commits a change. It returns dnszone.ErrOtherBase if the zone was transferred again or got another source since z was read.
func (f *worker) write(ctx context.Context, z *dnszone.Zone, change Change) error {
	return f.deps.Write(ctx, z.Name, func(now *dnszone.Zone, at dnszone.Stamp) (*dnszone.Patch, *dnszone.Zone, error) {
		if ctx.Err() != nil || !f.hasSource(now) || now.Serial != z.Serial || now.Copy.Transferred != z.Copy.Transferred {
			return nil, nil, dnszone.ErrOtherBase
		}
		return change(now, at)
	})
}

// ask queries the zone's primaries in turn, and fetches the first newer version that it finds. It returns nil, nil if the zone is
// up to date. It fetches a version with a lower serial only if no primary has the current serial or a higher one.
func (f *worker) ask(ctx context.Context, z *dnszone.Zone) (*pendingTransfer, error) {
	source := z.Settings.Source
	key := f.deps.Key(source.Key)
	if source.Key != "" && key == nil {
		return nil, fmt.Errorf(`its TSIG key %s does not exist: give it with "consul dns zone update -key-file=FILE ZONE"`, dnszone.Display(source.Key))
	}
	// last is the position of the primary that supplied the current version, or -1 if that primary is no longer listed. In that
	// case the records may differ even if the serials match.
	last := slices.Index(source.Primaries, z.Copy.From)
	var problems []string
	var behind *client
	var current, ahead bool
	for i := range source.Primaries {
		addr := source.Primaries[(max(last, 0)+i)%len(source.Primaries)]
		c := &client{dial: f.deps.Dial, addr: addr, key: key, zone: z, domain: f.deps.Domain}
		serial, err := c.serial(ctx)
		switch newer := int32(serial - z.Serial); {
		case err != nil:
		case newer > 0, z.Empty(), newer == 0 && last < 0:
			var t *pendingTransfer
			if t, err = f.fetch(ctx, c, serial); err == nil {
				return t, nil
			}
			ahead = true
		case newer == 0:
			current = true
		case behind == nil:
			behind = c
		}
		if err != nil {
			problems = append(problems, fmt.Sprintf("primary %s: %v", addr, err))
		}
	}
	switch {
	case current && !ahead:
		return nil, nil
	case behind != nil && !ahead:
		t, err := f.fetch(ctx, behind, z.Serial)
		if err == nil {
			return t, nil
		}
		problems = append(problems, fmt.Sprintf("primary %s has a lower serial than the copy, and %v", behind.addr, err))
	}
	return nil, errors.New(strings.Join(problems, "; "))
}

// fetch transfers the zone from a primary that has announced a serial.
func (f *worker) fetch(ctx context.Context, c *client, serial uint32) (*pendingTransfer, error) {
	z := c.zone
	release, err := f.slot(ctx, c.addr)
	if err != nil {
		return nil, err
	}
	defer release()
	t := &pendingTransfer{from: c.addr, outcome: Full}
	// Use IXFR only with the primary that the current version came from. Use AXFR if records were omitted earlier, because IXFR
	// cannot bring them back.
	if z.Copy.From == c.addr && z.Copy.LeftOut == 0 && serial != z.Serial {
		copy, incremental, err := c.transfer(ctx, dns.TypeIXFR)
		switch {
		case err != nil:
			f.deps.Log.Debug("an IXFR has failed; asking for the whole zone", zap.String("zone", dnszone.Display(z.Name)), zap.Error(err))
		case !incremental:
			t.copy = copy
		case copy.LeftOut == 0:
			t.copy, t.outcome = copy, Incremental
		}
	}
	if t.copy == nil {
		if t.copy, _, err = c.transfer(ctx, dns.TypeAXFR); err != nil {
			return nil, err
		}
	}
	t.at = time.Now()
	t.why, t.held = z.Hold(t.copy, c.addr)
	return t, nil
}

// succeeded records a successful check. t is nil if no transfer was needed.
func (f *worker) succeeded(old *dnszone.Zone, t *pendingTransfer) {
	f.contact, f.failures = time.Now(), 0
	f.held.Store(nil)
	if t == nil {
		f.count(Unchanged)
		return
	}
	f.count(t.outcome)
	log, level := f.deps.Log.With(zap.String("zone", dnszone.Display(old.Name)), zap.String("primary", t.from)), zap.DebugLevel
	if old.Empty() || old.Copy.Error != "" {
		level = zap.InfoLevel
	}
	log.Log(level, "copied a secondary zone", zap.Uint32("serial", t.copy.SOA.Serial), zap.Bool("signatures_dropped", t.copy.Signed))
	if t.copy.LeftOut > old.Copy.LeftOut && f.warnings.Allow(logInterval) {
		log.Warn(`a secondary zone lacks records of its source; "consul dns zone status" names them`, zap.Int("left_out", t.copy.LeftOut))
	}
}

func (f *worker) failed(outcome Outcome, why string) {
	f.failures++
	f.count(outcome)
	if f.warnings.Allow(logInterval) {
		f.deps.Log.Warn("could not copy a secondary zone; agents keep the records that they have",
			zap.String("zone", dnszone.Display(f.head.Name)), zap.String("error", why))
	}
}
