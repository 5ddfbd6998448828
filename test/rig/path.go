//go:build linux

package rig

import (
	"context"
	"fmt"
	"time"
)

// Line is one direction of a bottleneck. All links that point to the same Line share its rate and its queue.
type Line struct {
	Rate  int           // bits per second, IP headers included; must be positive
	Queue time.Duration // a packet that would wait longer is dropped

	free time.Time // when the last queued packet leaves; guarded by Net.mu
}

// enter queues a packet and returns when it has left the line, unless the queue is full. A nil Line has no limit.
func (l *Line) enter(size int, now time.Time) (left time.Time, ok bool) {
	if l == nil {
		return now, true
	}
	wait := max(0, l.free.Sub(now))
	if wait > l.Queue {
		return now, false
	}
	l.free = now.Add(wait + time.Duration(size)*8*time.Second/time.Duration(l.Rate))
	return l.free, true
}

// Path describes the network between two sites. Loss, Rate and Queue apply to each direction.
type Path struct {
	RoundTrip time.Duration
	Loss      float64       // 0 to 1
	Rate      int           // bits per second; 0 is unlimited
	Queue     time.Duration // see Line
}

// SetPath puts p between two groups of hosts, which share its bandwidth. Cuts stay.
func (n *Net) SetPath(one, other []*Host, p Path) {
	n.SetPathOneWay(one, other, p)
	n.SetPathOneWay(other, one, p)
}

// SetPathOneWay is like SetPath for one direction, which gets half of the round trip.
func (n *Net) SetPathOneWay(from, to []*Host, p Path) {
	var line *Line
	if p.Rate > 0 {
		line = &Line{Rate: p.Rate, Queue: p.Queue}
	}
	for _, a := range from {
		for _, b := range to {
			n.alter(a, b, false, func(l *Link) { l.Delay, l.Loss, l.Line = p.RoundTrip/2, p.Loss, line })
		}
	}
}

// UseCubic gives the host's new connections Linux's default congestion control. A namespace inherits the machine's, and BBR neither
// fills a queue nor slows down after a loss. UseCubic needs the program ip.
func (h *Host) UseCubic(ctx context.Context) error {
	out, err := h.Run(ctx, "ip", "route", "replace", fmt.Sprintf("10.0.0.0/%d", hostBits), "dev", device, "congctl", "cubic")
	if err != nil {
		return fmt.Errorf("rig: select cubic on %s: %w: %s", h.name, err, out)
	}
	return nil
}
