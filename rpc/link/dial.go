package link

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
)

const (
	// firstPause is the backoff after the first failed attempt at an address. It doubles up to pauseAlone, pauseOther or
	// pauseRefused.
	firstPause = 100 * time.Millisecond
	// pauseAlone, pauseOther and pauseRefused cap the backoff. pauseAlone applies while no outgoing link is up, and pauseOther
	// while some link is up. pauseRefused applies after the server has refused the link, or turned out to be linked already
	// (errLinked).
	pauseAlone   = time.Second
	pauseOther   = 4 * time.Second
	pauseRefused = 15 * time.Second
	// steadyAfter is how long a link must last before the backoff of its address is reset to firstPause.
	steadyAfter = 10 * time.Second
	// reportAfter is how long attempts must keep failing before a warning is logged. Meanwhile another address may reach the same
	// server.
	reportAfter = 3 * time.Second
	// resolvePause is the minimum time between two DNS lookups of a name. lookupTimeout bounds one lookup.
	resolvePause  = time.Second
	lookupTimeout = 5 * time.Second
	// maxAddresses is how many addresses of one name are used.
	maxAddresses = 32
)

// Server is a server that the WAN pool lists as alive or failed.
type Server struct {
	Datacenter, ID string
	Name           string // its node name
	Address        string // its server port, as "host:port"
	Alive          bool
}

// entry is one "host:port" from the federation.link setting, with its resolved addresses.
type entry struct {
	text    string
	addrs   []string      // from the last successful lookup
	problem string        // why the last lookup failed
	again   chan struct{} // asks for a lookup
}

// target is the dial state of one address. The address comes from federation.link, or is a current or former address of a hub's server.
type target struct {
	host        string // for the TLS server name
	busy        bool
	next        time.Time // earliest next attempt
	established time.Time // when an attempt last succeeded
	failing     time.Time // since when all attempts have failed
	failures    int
	peer        Peer // the server that has answered last
	problem     string
	// duplicate is set if the last server that answered already had a link. expedited is set if the last attempt stalled
	// under the shortened timeout, so the next attempt gets the full timeout.
	duplicate, expedited bool
}

// dialer is the state of the outgoing links. The mutex of Links guards it.
type dialer struct {
	entries    []*entry
	targets    map[string]*target // by address
	hubs       map[string]bool    // datacenters to which a link was made
	servers    []Server           // the servers of the hub datacenters
	confirming map[key]bool
}

func newDialer(hubs []string) dialer {
	d := dialer{targets: map[string]*target{}, hubs: map[string]bool{}, confirming: map[key]bool{}}
	for _, text := range hubs {
		d.entries = append(d.entries, &entry{text: text, again: make(chan struct{}, 1)})
	}
	return d
}

// Hubs returns the sorted names of the datacenters that this server has linked to since startup.
func (s *Links) Hubs() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.hubs))
}

// SetServers updates the list of servers in the WAN pool. If the addresses in federation.link do not cover a server in a hub
// datacenter, that server is dialed at its address from this list.
func (s *Links) SetServers(all []Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	servers := slices.DeleteFunc(slices.Clone(all), func(sv Server) bool { return !s.hubs[sv.Datacenter] })
	if slices.Equal(servers, s.servers) {
		return
	}
	if slices.ContainsFunc(servers, func(sv Server) bool { return sv.Alive && !slices.Contains(s.servers, sv) }) {
		for _, t := range s.targets { // reset all backoffs: any address may lead to the new server
			t.failures, t.next = 0, time.Time{}
		}
	}
	s.servers = servers
	notify.Signal(s.wake)
}

// resolve looks up the addresses of an entry, at the start and whenever a link is missing.
func (s *Links) resolve(e *entry) {
	for {
		addrs, err := s.lookup(e.text)
		s.mu.Lock()
		if e.problem = ""; err == nil {
			e.addrs = addrs
		} else if s.ctx.Err() == nil {
			e.problem = err.Error()
			s.warn(e.text, "could not make a link; retrying", e.text, e.problem)
		}
		s.mu.Unlock()
		notify.Signal(s.wake)
		if !sleep.For(s.ctx, resolvePause) {
			return
		}
		if err != nil {
			continue
		}
		select {
		case <-e.again:
		case <-s.ctx.Done():
			return
		}
	}
}

func (s *Links) lookup(text string) ([]string, error) {
	host, port, _ := net.SplitHostPort(text)
	_, err := netip.ParseAddr(host)
	if proxy, invalid := s.proxyFor(text); err == nil || proxy != nil || invalid != nil { // a proxy resolves names itself
		return []string{text}, nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, lookupTimeout)
	defer cancel()
	found, err := s.deps.Lookup(ctx, host)
	if err != nil || len(found) == 0 {
		return nil, fmt.Errorf("the name %s cannot be resolved: check it, and this machine's name servers", host)
	}
	var addrs []string
	for _, a := range found[:min(len(found), maxAddresses)] {
		addrs = append(addrs, net.JoinHostPort(a.Unmap().String(), port))
	}
	return addrs, nil
}

// linked reports whether the outgoing link to the given server is up. The caller holds s.mu.
func (s *Links) linked(datacenter, id string) bool {
	l := s.links[key{datacenter, id, false}]
	return l != nil && l.Up()
}

// leads reports whether the link to the server that last answered at addr is up. The caller holds s.mu.
func (s *Links) leads(addr string) bool {
	t := s.targets[addr]
	return t != nil && s.linked(t.peer.Datacenter, t.peer.ID)
}

// wanted returns the addresses to dial for the missing links, mapped to their host names. The caller holds s.mu.
func (s *Links) wanted() map[string]string {
	want := map[string]string{}
	missing, missingAlive := false, false
	for _, sv := range s.servers {
		if !s.linked(sv.Datacenter, sv.ID) && !s.isRevoked(sv) {
			missing, missingAlive = true, missingAlive || sv.Alive
			if sv.Address != "" && !s.leads(sv.Address) {
				want[sv.Address], _, _ = net.SplitHostPort(sv.Address)
			}
		}
	}
	s.wantLearned(want)
	for _, e := range s.entries {
		if !missingAlive && s.isFormer(e) {
			continue
		}
		served := slices.ContainsFunc(e.addrs, s.leads)
		for _, addr := range e.addrs {
			// While a live server lacks a link, redial even the addresses that already have a link. Such an address may be a load
			// balancer that also leads to the missing server.
			if !served || missingAlive || (missing && !s.leads(addr)) {
				want[addr], _, _ = net.SplitHostPort(e.text)
			}
		}
	}
	return want
}

// keep dials the wanted addresses until s is closed. Each address has its own backoff.
func (s *Links) keep() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-s.wake:
		case <-timer.C:
		}
		timer.Reset(s.dialDue())
	}
}

// dialDue starts the attempts that are due, and returns the time until the next one.
func (s *Links) dialDue() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	want, wait := s.wanted(), time.Hour
	if slices.ContainsFunc(s.servers, func(sv Server) bool { return sv.Alive && s.isRevoked(sv) }) {
		wait = pauseAlone // it may have enrolled again, and gossip is quicker than the record that says so
	}
	maps.DeleteFunc(s.targets, func(addr string, t *target) bool {
		_, wanted := want[addr]
		return !wanted && !t.busy && !s.leads(addr)
	})
	for addr, host := range want {
		t := s.targets[addr]
		if t == nil {
			t = &target{host: host}
			s.targets[addr] = t
		}
		if t.duplicate && !t.busy && !s.leads(addr) { // the existing link has ended, so cancel the long backoff
			t.duplicate, t.next = false, time.Time{}
		}
		if left := time.Until(t.next); left > 0 {
			wait = min(wait, left)
		} else if !t.busy {
			t.busy = true
			limit := dialTimeout + handshakeTimeout
			if t.peer.ID != "" && !t.expedited {
				// Redial with a short timeout. Whatever broke the link may stall this handshake too, and catalog updates wait for the
				// link (R3).
				limit = dialTimeout
			}
			s.wg.Go(func() { s.attempt(addr, t, limit) })
		}
	}
	return wait
}

// attempt dials a target once, and sets the time of its next attempt.
func (s *Links) attempt(addr string, t *target, limit time.Duration) {
	for _, e := range s.entries {
		notify.Signal(e.again)
	}
	peer, err := s.connect(t.host, addr, limit)
	s.mu.Lock()
	defer s.mu.Unlock()
	defer notify.Signal(s.wake)
	if !t.established.IsZero() && time.Since(t.established) > steadyAfter {
		t.failures = 0
	}
	t.busy, t.established, t.problem = false, time.Time{}, ""
	t.duplicate = errors.Is(err, errLinked) || (t.duplicate && err != nil) // what has broken the link may have broken this attempt too
	t.expedited = errors.Is(err, errStalled) && limit == dialTimeout
	t.failures++
	longest := pauseAlone
	_, final := errors.AsType[refusal](err)
	switch {
	case err == nil:
		t.peer, t.established, s.hubs[peer.Datacenter] = peer, time.Now(), true
	case errors.Is(err, errLinked), final:
		longest = pauseRefused
	case s.reaches(AnyHub):
		longest = pauseOther
	}
	t.next = time.Now().Add(sleep.Backoff(t.failures, firstPause, longest))
	if errors.Is(err, errLinked) && !s.leads(addr) {
		t.peer = peer
	}
	if err == nil || errors.Is(err, errLinked) || s.ctx.Err() != nil {
		t.failing = time.Time{}
		return
	}
	if t.problem = printable(err.Error(), 2*maxText); t.failing.IsZero() {
		t.failing = time.Now()
	}
	if (final || time.Since(t.failing) >= reportAfter) && !s.isFormerAddress(addr) {
		s.warn(addr, "could not make a link; retrying", addr, t.problem)
	}
}
