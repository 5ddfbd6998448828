package announce

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"consul.internal/dnsserver/readiness"
)

const (
	pollEvery    = 250 * time.Millisecond
	readTimeout  = 750 * time.Millisecond
	probeTimeout = 500 * time.Millisecond
	// maxSilence is longer than an agent restart, but short enough for the routers to replace a dead agent within 3 s.
	maxSilence = pollEvery + readTimeout + probeTimeout
	renewEvery = Lifetime / 3
)

// follower polls the agent's state and applies it to the machine.
type follower struct {
	// The addresses in addrs come from the operator, so that a process on the agent's port cannot attract the traffic of other addresses.
	addrs []netip.Addr
	read  func(context.Context) (readiness.Status, error)
	probe func(netip.AddrPort) error
	apply func(readiness.State, []netip.Addr) error
	log   func(format string, args ...any)

	status  readiness.Status // as last applied
	applied time.Time
	heard   time.Time // the agent's last answer, or the first step
}

func (f *follower) step(ctx context.Context) error {
	if f.heard.IsZero() {
		f.heard = time.Now()
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	status, err := f.read(ctx)
	switch {
	case err == nil:
		status = f.restrict(status)
	case f.status.State != readiness.Down && f.status.Listener.IsValid() && f.probe(f.status.Listener) == nil:
		// A fault of the HTTP API, such as an expired certificate, can hit all agents at once.
		status = f.status
		status.State, status.Reason = readiness.Stale, "the agent answers DNS, but does not tell its state: "+err.Error()
	case time.Since(f.heard) < maxSilence:
		return nil
	default:
		return f.set(silent(err))
	}
	f.heard = time.Now()
	return f.set(status)
}

// restrict keeps only the addresses that both the operator and the agent list.
func (f *follower) restrict(status readiness.Status) readiness.Status {
	var both []netip.Addr
	for _, a := range f.addrs {
		if slices.Contains(status.SharedAddresses, a) {
			both = append(both, a)
		} else {
			status.Reason += fmt.Sprintf("; %s is left out: add it to dns_config.shared_addresses, and restart the agent", a)
		}
	}
	status.SharedAddresses = both
	if len(both) == 0 {
		status.State = readiness.Down
	}
	return status
}

func (f *follower) set(status readiness.Status) error {
	changed := status.State != f.status.State
	if !changed && time.Since(f.applied) < renewEvery {
		return nil
	}
	if changed || status.Reason != f.status.Reason {
		f.log("%s: %s", status.State, status.Reason)
	}
	f.status, f.applied = status, time.Now()
	return f.apply(status.State, status.SharedAddresses)
}

// probe sends a DNS header without a question, which a working agent answers with FORMERR.
func probe(addr netip.AddrPort) error {
	// The source address keeps the message on this machine.
	c, err := net.DialUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr.Addr(), 0)), net.UDPAddrFromAddrPort(addr))
	if err != nil {
		return err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(probeTimeout)) // the socket is open
	var header [12]byte
	if _, err = c.Write(header[:]); err == nil {
		_, err = c.Read(header[:])
	}
	return err
}
