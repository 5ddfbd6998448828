package gossip

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// This file keeps a pool from joining whichever machine has the address of a former member now. That machine may be new, and then
// has no cluster yet by which it could refuse. The pool therefore reads its member list first, and offers none in return.

// maxPeeks limits the member lists that are read at once.
const maxPeeks = 16

// errReused is returned to memberlist in place of a connection to a remembered address.
var errReused = errors.New("the address of this former member is not joined, because it is silent or another agent has it now")

// Remembered is a former member, or one from before a restart.
type Remembered struct {
	Name string
	At   netip.AddrPort
}

// Recognizes reports whether the agent at a remembered address may be joined.
func (p *Pool) Recognizes(ctx context.Context, r Remembered) bool {
	if IsPlaceholder(r.At.Addr()) { // it is derived from the node ID, so no other machine gets it
		return true
	}
	nodes, err := p.peek(ctx, r.At, p.cfg.Timers.StreamTimeout)
	if err != nil {
		// An agent that is locked out tries its newly configured key in the join.
		return errors.Is(err, errNoState) && p.keys.fallback() != nil
	}
	list, err := listOf(nodes, r.At)
	switch {
	case err != nil:
		return false
	case p.recognizes == nil:
		return list.Self.Name == r.Name
	}
	return p.recognizes(r.Name, list)
}

// isStillThere is Recognizes for a state exchange with a live member, whose failure takes a while to be noticed. A pool that refuses
// other clusters needs no such check.
func (p *Pool) isStillThere(ctx context.Context, r Remembered) bool {
	if p.filter.belongs != nil || IsPlaceholder(r.At.Addr()) {
		return true
	}
	_, err := p.prober.ping(r.Name, r.At)
	return err == nil || p.Recognizes(ctx, r)
}

// rejoin joins remembered members in the background, so that a frozen one delays no other join. The caller must call wait, which returns
// the recognized addresses and how many of them were joined. If the caller has joined a member itself, wait ends within othersWait.
func (p *Pool) rejoin(ctx context.Context, all []Remembered) (wait func(hasJoined bool) ([]netip.AddrPort, int)) {
	ctx, cancel := context.WithCancel(ctx)
	var addrs []netip.AddrPort
	var joined int
	var wg sync.WaitGroup
	if len(all) > 0 {
		wg.Go(func() {
			var targets []string
			addrs = p.recognizeAny(ctx, all)
			for _, at := range addrs {
				targets = append(targets, at.String())
			}
			joined, _ = p.Join(ctx, targets, true) // only the failures of retry_join are reported
		})
	}
	return func(hasJoined bool) ([]netip.AddrPort, int) {
		defer cancel()
		if hasJoined {
			defer time.AfterFunc(othersWait, cancel).Stop()
		}
		wg.Wait()
		return addrs, joined
	}
}

// recognizeAny returns the addresses for which Recognizes holds. It stops at the first few, because one member leads to the others.
func (p *Pool) recognizeAny(ctx context.Context, all []Remembered) (addrs []netip.AddrPort) {
	var dials []string
	for _, r := range all {
		dials = append(dials, r.At.String())
	}
	there := map[string]bool{}
	for _, addr := range p.Reachable(ctx, dials) {
		there[addr] = true
	}
	all = slices.DeleteFunc(slices.Clone(all), func(r Remembered) bool { return !there[r.At.String()] })
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	enough := cancelAfter{wait: othersWait, cancel: cancel}
	defer enough.stop()
	recognized := make([]bool, len(all))
	var g errgroup.Group
	g.SetLimit(maxPeeks)
	for i, r := range all {
		g.Go(func() error {
			if recognized[i] = p.Recognizes(ctx, r); recognized[i] {
				enough.start()
			}
			return nil
		})
	}
	_ = g.Wait() // recognized has the results
	for i, r := range all {
		if recognized[i] {
			addrs = append(addrs, r.At)
		}
	}
	return addrs
}
