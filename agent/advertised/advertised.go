// Package advertised notices lost advertised addresses.
//
// An address is lost if an interface of this machine has had it, and none has it now. An address behind NAT was never on an
// interface, so it is never lost.
package advertised

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// maxFormer is how many addresses from before its moves an agent remembers.
	maxFormer = 16
	// maxOverlap is how long the machine may hold a new address together with the one that it replaces. A DHCP client may add
	// the new address before it removes the old one.
	maxOverlap = 3 * time.Second
)

// Effect says what the loss of an address means for DNS. The log and "consul doctor" both use it.
const Effect = "services at that address leave DNS, but the node's name and a LastResort may still give it"

// Machine reads the addresses of this machine.
type Machine interface {
	// Addresses returns the addresses of all interfaces. It is called often.
	Addresses() ([]netip.Addr, error)
	// InterfaceOf returns the name of the interface that has an address, or "".
	InterfaceOf(netip.Addr) string
}

// Watch knows which of an agent's present and former addresses are lost. It is safe for concurrent use.
type Watch struct {
	machine    Machine
	advertised []netip.Addr
	first      []netip.Addr // the advertised addresses before any move
	watched    []netip.Addr // the advertised addresses, then the former ones from the newest on

	mu     sync.Mutex
	seen   map[netip.Addr]string       // the interface that has had each address last
	lost   []netip.Addr                // replaced, never modified
	since  map[netip.Addr]time.Time    // when each address of the last look appeared; zero for those of the first look
	beside map[netip.Addr][]netip.Addr // the addresses older than maxOverlap at the last look that found each watched one
}

// New returns a Watch of the advertised addresses. before is the Watch from before a move, or nil. Its lost addresses stay
// watched, because a service may still name them.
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

// Look reads the machine's addresses, and returns the lost ones. After an error it returns those of the last look.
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

// CheckMove returns an error if a move would replace a lost address with one that the machine has held beside it. Such an
// address has another purpose, as a floating one does. The agent may always return to its first address. to has the order of
// the addresses given to New.
func (w *Watch) CheckMove(to []netip.Addr) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, old := range w.advertised {
		if to[i] == old || to[i] == w.first[i] {
			continue
		}
		if old = old.WithZone(""); slices.Contains(w.lost, old) && slices.Contains(w.beside[old], to[i].WithZone("")) {
			return fmt.Errorf("the machine had %s already beside %s, so it may be a floating address; restart the agent to take it",
				to[i], old)
		}
	}
	return nil
}

// IsLost looks again, and reports whether a is lost.
func (w *Watch) IsLost(a netip.Addr) bool {
	lost, _ := w.Look() // the periodic look reports the error
	return slices.Contains(lost, a.WithZone(""))
}

// Lost returns the result of the last look. It must not be modified.
func (w *Watch) Lost() []netip.Addr {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lost
}

// Interface returns the interface that has had a watched address last, or "".
func (w *Watch) Interface(a netip.Addr) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen[a.WithZone("")]
}
