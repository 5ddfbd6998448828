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
	// quietFactor times the gossip interval is the interval between rounds with nothing to send.
	quietFactor = 10
	// busyTime is how long the rounds stay frequent after the last message or sign of one. Packet
	// loss always causes some, so the rounds do not become rare then.
	busyTime = 30 * time.Second

	// exchangeMembers is the size above which full exchanges of states become rarer in proportion
	// to it, so that they cost each member the same. One transfers 224 bytes for each member in
	// both directions.
	exchangeMembers = 100
	// exchangeScale times the configured interval is memberlist's own interval at that size. It
	// grows with the logarithm only, to 10 times at 10,000 members.
	exchangeScale = 3
	// earlyExchanges is the number of exchanges that are not postponed after a start, and after
	// others have suspected this member, because it may have missed messages.
	earlyExchanges = 3
)

// exchangeInterval returns the average time between the full exchanges that a member starts; 0
// leaves it to memberlist.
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
// there is another member. Otherwise its timers would cause most of the wakeups of an idle
// agent.
//
// Messages are not delayed: those of this member, messages and events of others, and unanswered probes
// restore the configured intervals at once. Other messages, such as a suspicion that was received,
// are noticed with the next packet of this member. That is at the latest its next probe, which
// carries waiting messages too.
type pace struct {
	timers Timers
	ticks  libraryTimers // set by control

	mu    sync.Mutex
	tempo tempo
	last  time.Time // when a message was last queued or expected

	exchanged   time.Time // when the last full exchange was due
	early       int       // number of exchanges that are not postponed
	incarnation uint32    // as last read; it increases when others suspect this member
}

// libraryTimers has fields of a Memberlist that it does not export.
type libraryTimers struct {
	probe, gossip *time.Ticker
	queue         *memberlist.TransmitLimitedQueue // messages about members

	// incarnation is the version of this member's state, and members the size of the pool.
	incarnation, members *atomic.Uint32
}

// findTimers returns the fields of ml. Call it before ml is shut down.
func findTimers(ml *memberlist.Memberlist) (t libraryTimers, err error) {
	v := reflect.ValueOf(ml).Elem()
	tickers, queue := v.FieldByName("tickers"), v.FieldByName("broadcasts")
	incarnation, members := v.FieldByName("incarnation"), v.FieldByName("numNodes")
	for _, number := range []reflect.Value{incarnation, members} {
		if !number.IsValid() || number.Type() != reflect.TypeFor[atomic.Uint32]() {
			return t, errors.New("bug: gossip cannot slow down while idle, because this version of memberlist has other counters; please report this")
		}
	}
	if !tickers.IsValid() || tickers.Type() != reflect.TypeFor[[]*time.Ticker]() || tickers.Len() != 2 ||
		!queue.IsValid() || queue.Type() != reflect.TypeFor[*memberlist.TransmitLimitedQueue]() {
		return t, errors.New("bug: gossip cannot slow down while idle, because this version of memberlist has other timers; please report this")
	}
	t.probe = (*time.Ticker)(tickers.Index(0).UnsafePointer())
	t.gossip = (*time.Ticker)(tickers.Index(1).UnsafePointer())
	t.queue = (*memberlist.TransmitLimitedQueue)(queue.UnsafePointer())
	t.incarnation = (*atomic.Uint32)(incarnation.Addr().UnsafePointer())
	t.members = (*atomic.Uint32)(members.Addr().UnsafePointer())
	return t, nil
}

// control takes over the timers of ml, which has no other member yet. labels are those of its
// metrics.
func (p *pace) control(ml *memberlist.Memberlist, labels []metrics.Label) (err error) {
	if p.ticks, err = findTimers(ml); err == nil {
		p.ticks.probe.Reset(alonePause)
		p.ticks.gossip.Reset(alonePause)
		// Dashboards expect this metric of memberlist's rounds from a single agent too.
		metrics.MeasureSinceWithLabels([]string{"memberlist", "gossip"}, time.Now(), labels)
	}
	return err
}

// stop stops the rounds, because there is no other member.
func (p *pace) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.set(alone)
}

// start starts the rounds, because there may be another member.
func (p *pace) start() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.speedUp()
}

// messagePending makes the rounds frequent, because there is something to send or will be soon.
func (p *pace) messagePending() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.tempo != alone {
		p.speedUp()
	}
}

// sending adapts the intervals to the messages that wait for the next packet. own is the number
// of serf's messages among them.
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

// exchangeStarted plans the next exchange.
func (p *pace) exchangeStarted() {
	p.mu.Lock()
	defer p.mu.Unlock()
	interval, now := p.exchangeInterval(), time.Now()
	if p.early > 0 {
		p.early--
		// A random part of the interval separates members that have started together.
		p.exchanged = now.Add(-time.Duration(rand.Float64() * float64(interval)))
		return
	}
	// The interval counts from when this exchange was due, not from now. Its average is then right,
	// although memberlist asks at fixed times only. Missed exchanges are not repeated.
	p.exchanged = p.exchanged.Add(interval)
	if oldest := now.Add(-interval); p.exchanged.Before(oldest) {
		p.exchanged = oldest
	}
}

func (p *pace) exchangeInterval() time.Duration {
	return exchangeInterval(p.timers.PushPullInterval, int(p.ticks.members.Load()))
}

// speedUp makes the rounds frequent. The caller holds p.mu.
func (p *pace) speedUp() {
	p.last = time.Now()
	p.set(full)
}

// set changes the intervals. The caller holds p.mu.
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
