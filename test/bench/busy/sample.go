//go:build linux

package main

import (
	"errors"
	"net/netip"
	"time"
)

// A sample is the figures of one trial.
type sample struct {
	dns                         tallies
	vanished, elections, failed int
	firstFailure                error
	rate, peakMiB               float64 // operations a second; the leader's memory
	keyRead                     time.Duration
}

// measure runs a load once, while the prober asks the leader, the client agent and NSD.
func (b *bench) measure(c *cluster, l load, nsd netip.AddrPort, round int) (s sample, err error) {
	if err := c.awaitReady(); err != nil {
		return s, err
	}
	t := newTrial(c)
	defer t.close()
	if err := l.prepare(t); err != nil {
		return s, err
	}
	t.timeKeyReads(&s.keyRead)
	before, err := c.awaitStanding()
	if err := errors.Join(err, settle(b.agents), c.leader.resetPeak()); err != nil {
		return s, err
	}

	server := c.leader.dns()
	awaitProfiles := b.startProfiles(c, l.name, round)
	p, err := startProber(probeOrder{
		Servers: [streamCount]netip.AddrPort{
			atNSD: nsd, atServer: server, atClient: c.client.dns(), overTCP: server, first: server, prepared: server,
		},
		MayLack:      l.mayLack,
		FirstQueries: c.firstQueries,
	})
	if err != nil {
		return s, err
	}
	s.rate = t.run(b.length, b.finish || l.finish)
	if err := errors.Join(p.stopSending(), awaitProfiles(), settle(c.agents)); err != nil {
		return s, err
	}
	if s.dns, err = p.collect(); err != nil {
		return s, err
	}
	c.firstQueries += s.dns[first].Sent

	s.failed = int(t.failed.Load())
	if s.failed > 0 {
		s.firstFailure = *t.firstFailure.Load()
	}
	if s.peakMiB, err = c.leader.peakMiB(); err != nil {
		return s, err
	}
	after, err := c.awaitStanding()
	if err != nil {
		return s, err
	}
	s.elections, s.vanished = after.term-before.term, after.vanishedSince(before)
	if l.undo != nil {
		err = l.undo(c)
	}
	return s, err
}
