package gossip

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/serf/serf"

	"consul.internal/internal/fault"
	"consul.internal/model/reach"
)

// This file finds out why a join has failed. memberlist turns each cause into a text, and merges the texts of all addresses.

// maxCauses is how many recent errors a causes remembers. Joins run one at a time, so few others come in between.
const maxCauses = 64

// causes remembers the errors that this package has recently given to memberlist, so that their types can be restored.
type causes struct {
	mu     sync.Mutex
	recent []error
}

// note remembers err, and returns it.
func (c *causes) note(err error) error {
	if err != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.recent = append(c.recent[max(0, len(c.recent)+1-maxCauses):], err)
	}
	return err
}

func (c *causes) list() []error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.recent)
}

// closedByPeer lists the likely reasons why the other agent closed the connection during a join.
const closedByPeer = "the other agent closed the connection: the port belongs to another pool or protocol " +
	"(by default, LAN gossip has port 8301 and WAN gossip 8302)"

// joinError returns the error of one address among those of serf's Join, with its outcome and its likely cause. It returns nil if
// merged has no error for that address.
func joinError(addr string, merged error, known []error) error {
	parts := []error{merged}
	if many, ok := merged.(interface{ WrappedErrors() []error }); ok {
		parts = slices.DeleteFunc(slices.Clone(many.WrappedErrors()), func(part error) bool { return !strings.Contains(part.Error(), addr+": ") })
	}
	if len(parts) == 0 || parts[0] == nil {
		return nil
	}
	err, text := parts[0], parts[0].Error()
	for _, cause := range known {
		if r := reach.Of(cause); strings.HasSuffix(text, cause.Error()) {
			return reach.Mark(r.Outcome, r.Detail, fault.With(fault.Unavailable, err))
		}
	}
	const (
		otherKey = "the gossip keys differ: this agent has none of the keys that the other encrypts with (-encrypt); " +
			`on the agent that is locked out, set encrypt to the key that "consul keyring -list-primary" shows in the pool ` +
			`(with ACLs, it needs keyring:write), and restart it; ` +
			`if it is enrolled, run "consul status" there instead`
		onlyOurs   = "this agent has a gossip key (-encrypt) and the other has none"
		onlyTheirs = "the other agent has a gossip key (-encrypt) and this one has none"
	)
	for _, c := range []struct {
		sign, means string
		outcome     reach.Outcome
		detail      string
	}{
		{"no installed keys could decrypt", otherKey, reach.KeyDiffers, "the keys differ"},
		{"encryption is configured but remote state is not encrypted", onlyOurs, reach.KeyDiffers, "it has none"},
		{"remote state is encrypted and encryption is not configured", onlyTheirs, reach.KeyDiffers, "it has one, and this agent has none"},
		{"invalid msgtype", closedByPeer, reach.Closed, "it speaks another protocol"},
		{"eof", closedByPeer, reach.Closed, ""},
		{"broken pipe", closedByPeer, reach.Closed, ""},
		{"connection reset", closedByPeer, reach.Closed, ""},
	} {
		if strings.Contains(strings.ToLower(text), c.sign) {
			return reach.Mark(c.outcome, c.detail, fault.Newf(fault.Denied, "%s: %w", c.means, err))
		}
	}
	if strings.Contains(text, "timeout") {
		return reach.Mark(reach.NoReply, "it accepts the connection, but sends nothing", fault.With(fault.Unavailable, err))
	}
	return reach.Mark(reach.Rejected, text, fault.With(fault.Unavailable, err))
}

// joinBatch joins some addresses and records their outcomes. memberlist drops the errors if any address has answered. The outcomes
// of such a batch stay unknown until the Joiner retries the addresses that have not become members.
func (p *Pool) joinBatch(addrs []string, ignoreOld bool) (int, error) {
	began := time.Now()
	n, merged := p.serfJoin(addrs, ignoreOld)
	if errors.Is(merged, errClosed) || (n > 0 && n < len(addrs)) {
		return n, merged
	}
	var errs []error
	for _, addr := range addrs {
		var err error
		if n == 0 {
			err = joinError(addr, merged, p.causes.list())
		}
		if n > 0 || err != nil {
			p.joins.Record(addr, began, reach.Of(err))
		}
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return n, err
	}
	return n, fault.With(fault.Unavailable, merged)
}

// unreachable records why the dial of a join has failed, and returns the error with the address.
func (p *Pool) unreachable(addr string, began time.Time, err error) error {
	p.joins.Record(addr, began, reach.Of(err))
	return fmt.Errorf("failed to join %s: %w", addr, err)
}

// joinTarget is an address that an item of retry_join has resolved to, or an item that has not resolved.
type joinTarget struct {
	item string
	at   netip.AddrPort // invalid if the item has not resolved
}

// JoinContact is the last outcome at an address of retry_join.
type JoinContact struct {
	reach.Contact
	At netip.AddrPort // invalid if the name has not resolved
}

// JoinContacts returns the contacts with the addresses of retry_join. A live member counts as reached, this agent included.
func (p *AgentPool) JoinContacts() (all []JoinContact) {
	targets := p.joiner.targets.Load()
	if targets == nil {
		return nil
	}
	alive := map[netip.AddrPort]bool{}
	for _, m := range p.serfMembers() {
		if m.Status == serf.StatusAlive {
			alive[netip.AddrPortFrom(toAddr(m.Addr), m.Port)] = true
		}
	}
	for _, t := range *targets {
		c := p.joins.Get(t.at.String())
		switch {
		case !t.at.IsValid():
			c = p.joins.Get(t.item)
		case alive[t.at]:
			c = reach.Contact{Address: c.Address, Result: reach.Result{Outcome: reach.OK}}
		}
		if t.at.IsValid() && !strings.Contains(t.item, t.at.Addr().String()) {
			c.Address = t.item + " at " + c.Address
		}
		all = append(all, JoinContact{c, t.at})
	}
	return all
}
