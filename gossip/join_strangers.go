package gossip

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
	"consul.internal/model/reach"
)

// A Joiner tries the addresses of RetryJoin for as long as no live member has them. Another cluster's machine may get such an address
// meanwhile. A pool that refuses no cluster would then merge with that machine's pool, so the Joiner reads its member list first.

// joinUnlessStrangers is Pool.Join without the addresses at which one of Search.Strangers answers.
func (j *Joiner) joinUnlessStrangers(ctx context.Context, addrs []string) (int, error) {
	var refusals error
	if j.Strangers != nil {
		if isStranger := j.Strangers(); isStranger != nil {
			addrs, refusals = j.pool.screen(ctx, addrs, isStranger)
		}
	}
	if len(addrs) == 0 {
		return 0, fault.With(fault.Unavailable, refusals)
	}
	n, err := j.pool.Join(ctx, addrs, true)
	if n > 0 {
		return n, nil
	}
	return 0, errors.Join(refusals, err)
}

// screen returns the addresses that may be joined, and the reasons for the others.
func (p *Pool) screen(ctx context.Context, addrs []string, isStranger func(MemberList) bool) (kept []string, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	enough := cancelAfter{wait: othersWait, cancel: cancel}
	defer enough.stop()
	began, errs := time.Now(), make([]error, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			if errs[i] = p.checkOwner(ctx, netip.MustParseAddrPort(addr), isStranger); errs[i] == nil {
				enough.start()
			}
		})
	}
	wg.Wait()
	for i, addr := range addrs {
		if errs[i] == nil {
			kept = append(kept, addr)
		} else {
			errs[i] = p.unreachable(addr, began, errs[i])
		}
	}
	return kept, errors.Join(errs...)
}

// checkOwner returns an error if a stranger answers at an address. It also does if nobody answers, because a stranger may arrive while
// a join waits there. A reply that cannot be read is no error: the join then reports the cause, or tries a newly configured key.
func (p *Pool) checkOwner(ctx context.Context, at netip.AddrPort, isStranger func(MemberList) bool) error {
	dialing, cancel := context.WithTimeout(ctx, p.cfg.Timers.DialTimeout)
	defer cancel()
	c, err := p.network.Dial(dialing, at.String())
	if err != nil {
		return err
	}
	ctx, cancel = context.WithTimeout(ctx, p.cfg.Timers.StreamTimeout)
	defer cancel()
	nodes, err := p.fetchState(ctx, c)
	if err != nil {
		return ctx.Err()
	}
	if list, err := listOf(nodes, at); err == nil && isStranger(list) {
		return reach.Mark(reach.OtherCluster, "", fault.Newf(fault.Denied,
			`server %q belongs to another cluster than the known one; run "consul join -wan %s" if it replaces that cluster`,
			list.Self.Name, shell.Word(at.String())))
	}
	return nil
}
