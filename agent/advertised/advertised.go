// Package advertised detects when the machine loses an advertised address.
//
// An address is lost if it used to be on a network interface of this machine and no longer is. A public address behind NAT is never
// on an interface, so it is never lost.
package advertised

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// maxFormer is how many previous addresses an agent keeps watching after it moves to a new address.
	maxFormer = 16
	// maxOverlap is how long a new address may coexist with an old address and still count as its replacement. A DHCP client may
	// add the new address before it removes the old one.
	maxOverlap = 3 * time.Second
)

// Effect describes how a lost address affects DNS. The log and "consul doctor" both print this text.
const Effect = "services at that address leave DNS, but lookups of the node's name, and a LastResort, may still return the address"

// Machine reads the addresses of this machine.
type Machine interface {
	// Addresses returns the addresses of all interfaces. It is called often.
	Addresses() ([]netip.Addr, error)
	// InterfaceOf returns the name of the interface that has an address, or "".
	InterfaceOf(netip.Addr) string
}

// Watch tracks which of an agent's current and previous addresses are no longer on any interface. It is safe for concurrent use.
type Watch struct {
	machine    Machine
	advertised []netip.Addr
	first      []netip.Addr // advertised addresses before the first address change
	watched    []netip.Addr // current advertised addresses, then previous ones, newest first

	mu    sync.Mutex
	seen  map[netip.Addr]string    // interface on which each address was last seen
	lost  []netip.Addr             // replaced, never modified
	since map[netip.Addr]time.Time // when each current address appeared; zero if present at the first Look
	// beside maps each watched address to the addresses that coexisted with it when it was last seen. An address counts only if it
	// was older than maxOverlap at that time.
	beside map[netip.Addr][]netip.Addr
}

// New returns a Watch of the advertised addresses. The last argument is the agent's previous Watch if the agent has moved to a new
// address, and nil otherwise. The previous Watch's lost addresses stay watched, because a service may still use them.
func New(machine Machine, advertised []netip.Addr, before *Watch) *Watch {
	w := &Watch{
		machine: machine, advertised: advertised, first: advertised,
		seen: map[netip.Addr]string{}, beside: map[netip.Addr][]netip.Addr{},
	}
	var former []netip.Addr
	if before != nil {
		w.first, former = before.first, before.Lost()
		former = former[:min(len(former), maxFormer)]
	}
	for _, a := range former {
		w.seen[a] = before.Interface(a)
	}
	for _, a := range slices.Concat(advertised, former) {
		if a = a.WithZone(""); a.IsValid() && !slices.Contains(w.watched, a) {
			w.watched = append(w.watched, a)
		}
	}
	w.lost = former
	return w
}

// Look reads the machine's addresses and returns the watched addresses that are lost. On error it also returns the previous result.
func (w *Watch) Look() ([]netip.Addr, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	have, err := w.machine.Addresses()
	if err != nil {
		return w.lost, err
	}
	established := w.age(have)
	var lost []netip.Addr
	for _, a := range w.watched {
		name, seen := w.seen[a]
		present := slices.Contains(have, a)
		if present {
			w.beside[a] = established
		}
		switch {
		case present && (name == "" || slices.Contains(w.lost, a)):
			w.seen[a] = w.machine.InterfaceOf(a)
		case !present && seen:
			lost = append(lost, a)
		}
	}
	w.lost = lost
	return lost, nil
}

// age records when the machine's addresses appeared, and returns those that are older than maxOverlap. mu must be held.
func (w *Watch) age(have []netip.Addr) (established []netip.Addr) {
	now, since := time.Now(), make(map[netip.Addr]time.Time, len(have))
	for _, a := range have {
		at, known := w.since[a]
		if !known && w.since != nil {
			at = now
		}
		since[a] = at
		if now.Sub(at) > maxOverlap {
			established = append(established, a)
		}
	}
	w.since = since
	return established
}

// CheckMove returns an error if the agent must not move to the given addresses. to[i] replaces the i-th address given to New.
//
// A replacement is refused if it coexisted with the lost address, because it then serves another purpose, such as a floating IP.
// The agent may always return to its original address.
func (w *Watch) CheckMove(to []netip.Addr) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, old := range w.advertised {
		if to[i] == old || to[i] == w.first[i] {
			continue
		}
		if old = old.WithZone(""); slices.Contains(w.lost, old) && slices.Contains(w.beside[old], to[i].WithZone("")) {
			return fmt.Errorf("the machine already had %s in addition to %s, so it may be a floating address; restart the agent to use it",
				to[i], old)
		}
	}
	return nil
}

// IsLost rereads the machine's addresses and reports whether a is lost.
func (w *Watch) IsLost(a netip.Addr) bool {
	lost, _ := w.Look() // the periodic caller of Look reports errors
	return slices.Contains(lost, a.WithZone(""))
}

// Lost returns the lost addresses that the last call to Look found. The caller must not modify the slice.
func (w *Watch) Lost() []netip.Addr {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lost
}

// Interface returns the name of the interface on which a watched address was last seen, or "".
func (w *Watch) Interface(a netip.Addr) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen[a.WithZone("")]
}

// Present returns the addresses of the last Look, without loopback and link-local ones, sorted.
func (w *Watch) Present() []netip.Addr {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(w.since), netip.Addr.Compare), func(a netip.Addr) bool { return !a.IsGlobalUnicast() })
}
