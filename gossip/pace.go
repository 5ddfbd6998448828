package gossip

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-metrics"
	"github.com/hashicorp/memberlist"
)

const (
	// alonePause is the interval between rounds in a pool with one member.
	alonePause = time.Hour
	// quietFactor multiplies the gossip interval while there is nothing to send.
	quietFactor = 10
	// busyTime is how long gossip stays at full rate after a message was last queued or expected.
	// Packet loss keeps generating messages, so gossip never slows down on a lossy network.
	busyTime = 30 * time.Second

	// exchangeMembers is the pool size above which the interval between full state exchanges
	// grows linearly, keeping the cost per member constant. An exchange transfers 224 bytes per
	// member in both directions.
	exchangeMembers = 100
	// exchangeScale is the factor by which memberlist multiplies the push/pull interval in a pool of exchangeMembers members.
	// memberlist's factor grows only logarithmically, reaching 10 at 10,000 members.
	exchangeScale = 3
	// earlyExchanges is how many exchanges run without postponement after this member starts or
	// is suspected, since it may have missed messages.
	earlyExchanges = 3
)

// exchangeInterval returns the average time between full state exchanges initiated by a member,
// or 0 to leave the schedule to memberlist.
func exchangeInterval(configured time.Duration, members int) time.Duration {
	if members <= exchangeMembers {
		return 0
	}
	return exchangeScale * configured * time.Duration(members) / exchangeMembers
}

// tempo is how often memberlist gossips and probes.
type tempo int

const (
	alone tempo = iota // no other member: no gossip and no probes
	quiet              // nothing to send: gossip less often, probe as configured
	full               // as configured
)

// pace makes memberlist gossip only while there is something to send, and probe only while
// there is another member. Otherwise memberlist's timers would cause most of an idle agent's
// wakeups.
//
// Pacing does not delay messages. Local broadcasts, messages and events from peers, and unanswered
// probes restore the configured intervals immediately. Anything else, such as a received suspicion,
// is noticed when this member sends its next packet. At the latest that is its next probe, which
// also piggybacks queued messages.
type pace struct {
	timers Timers
	ticks  libraryTimers // set by control

	mu    sync.Mutex
	tempo tempo
	last  time.Time // when a message was last queued or expected

	exchanged   time.Time // when the last full exchange was due
	early       int       // remaining exchanges that must not be postponed
	incarnation uint32    // this member's last seen incarnation; it increases when other members suspect this member
}

// libraryTimers points to unexported fields of a Memberlist.
type libraryTimers struct {
	probe, gossip *time.Ticker
	queue         *memberlist.TransmitLimitedQueue // messages about members

	// incarnation is the version of this member's state, and members the size of the pool.
	incarnation, members *atomic.Uint32
}

// findTimers extracts ml's unexported fields by reflection. Call it before ml is shut down.
func findTimers(ml *memberlist.Memberlist) (t libraryTimers, err error) {
	v := reflect.ValueOf(ml).Elem()
	tickers, queue := v.FieldByName("tickers"), v.FieldByName("broadcasts")
	incarnation, members := v.FieldByName("incarnation"), v.FieldByName("numNodes")
	for _, number := range []reflect.Value{incarnation, members} {
		if !number.IsValid() || number.Type() != reflect.TypeFor[atomic.Uint32]() {
			return t, errors.New(
				"bug: gossip cannot slow down while idle, because this version of memberlist has other counters; please report this")
		}
	}
	knownTickers := tickers.IsValid() && tickers.Type() == reflect.TypeFor[[]*time.Ticker]() && tickers.Len() == 2
	knownQueue := queue.IsValid() && queue.Type() == reflect.TypeFor[*memberlist.TransmitLimitedQueue]()
	if !knownTickers || !knownQueue {
		return t, errors.New(
			"bug: gossip cannot slow down while idle, because this version of memberlist has other timers; please report this")
	}
	t.probe = (*time.Ticker)(tickers.Index(0).UnsafePointer())
	t.gossip = (*time.Ticker)(tickers.Index(1).UnsafePointer())
	t.queue = (*memberlist.TransmitLimitedQueue)(queue.UnsafePointer())
	t.incarnation = (*atomic.Uint32)(incarnation.Addr().UnsafePointer())
	t.members = (*atomic.Uint32)(members.Addr().UnsafePointer())
	return t, nil
}

// control takes over the timers of ml, which must have no other members yet. The labels are
// ml's metric labels.
func (p *pace) control(ml *memberlist.Memberlist, labels []metrics.Label) (err error) {
	if p.ticks, err = findTimers(ml); err == nil {
		p.ticks.probe.Reset(alonePause)
		p.ticks.gossip.Reset(alonePause)
		// Dashboards expect memberlist's gossip metric even from a lone agent.
		metrics.MeasureSinceWithLabels([]string{"memberlist", "gossip"}, time.Now(), labels)
	}
	return err
}

// stop suspends gossip and probing. It is called when there are no other members.
func (p *pace) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.set(alone)
}

// release stops the tickers permanently.
// Otherwise a reset after memberlist's shutdown would restart a ticker, and a test that then skips a year of fake time would never end.
func (p *pace) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ticks.probe != nil {
		p.ticks.probe.Stop()
		p.ticks.gossip.Stop()
		p.ticks.probe, p.ticks.gossip = nil, nil
	}
}

// start resumes gossip and probing. It is called when another member may have appeared.
func (p *pace) start() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.speedUp()
}

// messagePending restores the full gossip rate because a message is queued or soon will be.
func (p *pace) messagePending() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.tempo != alone {
		p.speedUp()
	}
}

// sending is called when memberlist assembles a packet. It speeds gossip up if messages are queued, and slows it down after
// busyTime without any. The own argument is the number of serf messages in the packet.
func (p *pace) sending(own int) {
	waiting := own > 0 || p.ticks.queue.NumQueued() > 0
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.tempo == alone:
	case waiting:
		p.speedUp()
	case time.Since(p.last) > busyTime:
		p.set(quiet)
	}
}

// exchangeDue reports whether the full exchange that memberlist is about to start is due.
func (p *pace) exchangeDue() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := p.ticks.incarnation.Load(); now != p.incarnation {
		p.incarnation, p.early = now, earlyExchanges
	}
	return p.early > 0 || time.Since(p.exchanged) >= p.exchangeInterval()
}

// exchangeStarted schedules the next full state exchange.
func (p *pace) exchangeStarted() {
	p.mu.Lock()
	defer p.mu.Unlock()
	interval, now := p.exchangeInterval(), time.Now()
	if p.early > 0 {
		p.early--
		// Add jitter to spread out members that started at the same time.
		p.exchanged = now.Add(-time.Duration(rand.Float64() * float64(interval)))
		return
	}
	// Count the interval from when this exchange was due, not from now. That keeps the average
	// right even though memberlist only asks on fixed ticks. Missed exchanges are not made up.
	p.exchanged = p.exchanged.Add(interval)
	if oldest := now.Add(-interval); p.exchanged.Before(oldest) {
		p.exchanged = oldest
	}
}

func (p *pace) exchangeInterval() time.Duration {
	return exchangeInterval(p.timers.PushPullInterval, int(p.ticks.members.Load()))
}

// speedUp switches to full tempo and restarts the busyTime period. The caller holds p.mu.
func (p *pace) speedUp() {
	p.last = time.Now()
	p.set(full)
}

// set resets memberlist's tickers for the given tempo. The caller holds p.mu.
func (p *pace) set(to tempo) {
	if p.tempo == to || p.ticks.probe == nil {
		return // a reset would postpone the next round
	}
	if to == alone {
		p.ticks.probe.Reset(alonePause)
	} else if p.tempo == alone {
		p.ticks.probe.Reset(p.timers.ProbeInterval)
	}
	p.tempo = to
	p.ticks.gossip.Reset(map[tempo]time.Duration{
		full: p.timers.GossipInterval, quiet: quietFactor * p.timers.GossipInterval, alone: alonePause,
	}[to])
}
