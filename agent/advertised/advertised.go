// Package advertised notices lost advertised addresses.
//
// An address is lost if an interface of this machine has had it, and none has it now. An address behind NAT was never on an
// interface, so it is never lost.
package advertised

import (
	"net/netip"
	"slices"
	"sync"
)

// maxFormer is how many addresses from before its moves an agent remembers.
const maxFormer = 16

// Machine reads the addresses of this machine.
type Machine interface {
	// Addresses returns the addresses of all interfaces. It is called often.
	Addresses() ([]netip.Addr, error)
	// InterfaceOf returns the name of the interface that has an address, or "".
	InterfaceOf(netip.Addr) string
}

// Watch knows which of an agent's present and former addresses are lost. It is safe for concurrent use.
type Watch struct {
	machine Machine
	watched []netip.Addr // the advertised addresses, then the former ones from the newest on

	mu   sync.Mutex
	seen map[netip.Addr]string // the interface that has had each address last
	lost []netip.Addr          // replaced, never modified
}

// New returns a Watch of the advertised addresses. before is the Watch from before a move, or nil. Its lost addresses stay
// watched, because a service may still name them.
func New(machine Machine, advertised []netip.Addr, before *Watch) *Watch {
	w := &Watch{machine: machine, seen: map[netip.Addr]string{}}
	var former []netip.Addr
	if before != nil {
		former = before.Lost()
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
	var lost []netip.Addr
	for _, a := range w.watched {
		name, seen := w.seen[a]
		switch present := slices.Contains(have, a); {
		case present && (name == "" || slices.Contains(w.lost, a)):
			w.seen[a] = w.machine.InterfaceOf(a)
		case !present && seen:
			lost = append(lost, a)
		}
	}
	w.lost = lost
	return lost, nil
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
