package proxy

import (
	"cmp"
	"context"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"consul.internal/model/catalog"
)

// Status is the Proxy state reported by "consul doctor" and "consul explain".
type Status struct {
	// Names is "on" if connections to virtual addresses reach the proxy, "missing" if they do not,
	// and "off" if Config.Redirect is not set.
	Names    string
	Sidecars []SidecarStatus
	Traffic  []PairStatus
	Host     HostStatus
	// Socket is the path on which the agent listens for separate proxy processes, or "" if the proxy runs inside the agent.
	// Processes lists the connected proxy processes, oldest first.
	Socket    string          `json:",omitempty"`
	Processes []ProcessStatus `json:",omitempty"`
}

// ProcessStatus describes a process that runs the proxy for an agent.
type ProcessStatus struct {
	PID         int
	Version     string
	Started     time.Time
	Retired     bool // the process has handed over its listeners and is draining its connections
	Connections int
}

// Reporter is the part of a Proxy that the HTTP API uses. The Proxy may run in another process.
type Reporter interface {
	Status(context.Context) *Status
	Explain(context.Context, ExplainRequest) Explanation
}

// SidecarStatus identifies a sidecar and lists its current errors.
type SidecarStatus struct {
	ID, Service, Unit, User string
	Problems                []string
}

// PairStatus holds a Pair's traffic counters since the proxy started.
type PairStatus struct {
	Pair
	Open                                int64
	Connections, Errors, Sent, Received uint64
	LastError                           string
	OnTrial                             uint64 `json:",omitempty"` // denied connections that an intention trial let through
	Failing                             bool   `json:",omitempty"` // the last connection was refused
}

// Status probes the virtual address redirect and returns a snapshot of sidecars and traffic.
func (p *Proxy) Status(ctx context.Context) *Status {
	return &Status{Names: p.probe(ctx), Sidecars: p.sidecarStatus(), Traffic: p.traffic.status(), Host: p.hostStatus()}
}

func (p *Proxy) sidecarStatus() (all []SidecarStatus) {
	p.setup.Lock()
	defer p.setup.Unlock()
	for _, id := range slices.Sorted(maps.Keys(p.sidecars)) {
		s := p.sidecars[id]
		errs := []error{s.ruleErr, *cmp.Or(s.problem.Load(), new(error))}
		for _, l := range s.listeners {
			errs = append(errs, l.err)
		}
		one := SidecarStatus{ID: id, Service: s.name, Unit: s.Unit, User: s.User}
		for _, err := range errs {
			if err != nil {
				one.Problems = append(one.Problems, err.Error())
			}
		}
		all = append(all, one)
	}
	return all
}

func (t *traffic) status() (all []PairStatus) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for p, c := range t.pairs {
		all = append(all, PairStatus{p, c.open.Load(), c.total.Load(), c.failed.Load(),
			c.sent.Load(), c.received.Load(), *cmp.Or(c.lastError.Load(), new(string)), c.trial.Load(), c.failing.Load()})
	}
	slices.SortFunc(all, func(a, b PairStatus) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Destination, b.Destination), cmp.Compare(b.Side, a.Side))
	})
	return all
}

// probeAddress returns a reserved virtual address at which the proxy itself responds.
func probeAddress() netip.AddrPort { return netip.AddrPortFrom(catalog.VirtualAddress(0), 1) }

// probe tests the virtual address redirect and returns the value for Status.Names. It dials from
// a loopback address, so the kernel never routes the probe to another machine.
func (p *Proxy) probe(ctx context.Context) string {
	if p.cfg.Redirect == "" {
		return "off"
	}
	d := net.Dialer{Deadline: time.Now().Add(shortTimeout), LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	c, err := d.DialContext(ctx, "tcp", probeAddress().String())
	if err != nil {
		return "missing"
	}
	defer c.Close()
	_ = c.SetDeadline(d.Deadline)
	if answer, _ := io.ReadAll(io.LimitReader(c, int64(len(protocol)))); string(answer) != protocol {
		return "missing"
	}
	return "on"
}
