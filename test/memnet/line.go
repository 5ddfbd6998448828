package memnet

import (
	"slices"
	"time"
)

// The sizes of the IPv4 header with that of TCP (with timestamps) or UDP.
const (
	segmentHeaders = 52
	packetHeaders  = 28
)

// Line is one direction of a bottleneck. All rules that point to the same Line share its rate and its queue.
//
// A stream keeps the queue as full as its data allows, as cubic does after slow start. The rest of its data waits in the
// sender's buffer, and waiting streams take turns, one segment each. So a dial, a packet or another stream waits for up to Queue,
// and a small write behind a large one in the same stream waits for all of it. A packet that finds the queue full is dropped.
// What has entered the queue uses the line, even if its stream is closed.
type Line struct {
	Rate  int           // bits per second, headers included; must be positive
	Queue time.Duration // how long the line needs to empty a full queue

	// guarded by Net.mu
	free    time.Time // when the last queued byte leaves
	waiting []*pipe   // the streams with data in the sender's buffer
	timer   *time.Timer
}

// backlog returns how long something that enters the queue now has to wait. A nil Line has no queue.
func (l *Line) backlog(now time.Time) time.Duration {
	if l == nil {
		return 0
	}
	return max(0, l.free.Sub(now))
}

// duration returns how long the line needs for some bytes.
func (l *Line) duration(bytes int) time.Duration {
	return time.Duration(bytes) * 8 * time.Second / time.Duration(l.Rate)
}

// enter queues some bytes, and returns when they have left the line.
func (l *Line) enter(bytes int, now time.Time) time.Time {
	if l == nil {
		return now
	}
	l.free = now.Add(l.backlog(now) + l.duration(bytes))
	return l.free
}

// full reports whether a packet would be dropped.
func (l *Line) full(now time.Time) bool { return l != nil && l.backlog(now) > l.Queue }

// unsent returns the first segment of p that has no arrival time yet, or nil.
func (p *pipe) unsent() *segment {
	var first *segment
	for i := len(p.queue) - 1; i >= 0 && p.queue[i].at.IsZero(); i-- {
		first = &p.queue[i]
	}
	return first
}

// offer makes p wait for its turn on l.
func (n *Net) offer(l *Line, p *pipe) {
	if !slices.Contains(l.waiting, p) {
		l.waiting = append(l.waiting, p)
	}
	n.fill(l)
}

// fill moves segments from the senders' buffers into the queue of l, and arranges to run again when the next one can follow.
func (n *Net) fill(l *Line) {
	now := time.Now()
	l.waiting = slices.DeleteFunc(l.waiting, func(p *pipe) bool { return p.unsent() == nil || n.held(p) || n.rule(p.link).Line != l })
	for len(l.waiting) > 0 {
		i := slices.IndexFunc(l.waiting, func(p *pipe) bool { return !p.retry.After(now) })
		if i < 0 {
			n.fillAfter(l, slices.MinFunc(l.waiting, func(a, b *pipe) int { return a.retry.Compare(b.retry) }).retry.Sub(now))
			return
		}
		p := l.waiting[i]
		s := p.unsent()
		size := len(s.data) + segmentHeaders
		if excess := l.backlog(now) - max(0, l.Queue-l.duration(size)); excess > 0 {
			n.fillAfter(l, excess)
			return
		}
		n.transmit(p, s, l.enter(size, now))
		p.moved.wake()
		l.waiting = slices.Delete(l.waiting, i, i+1)
		if p.unsent() != nil {
			l.waiting = append(l.waiting, p)
		}
	}
}

func (n *Net) fillAfter(l *Line, d time.Duration) {
	if l.timer != nil {
		l.timer.Reset(d)
		return
	}
	l.timer = time.AfterFunc(d, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.fill(l)
	})
}
