package advertised

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"testing"
)

type machine struct {
	has map[netip.Addr]string
	err error
}

func (m *machine) Addresses() ([]netip.Addr, error) { return slices.Collect(maps.Keys(m.has)), m.err }
func (m *machine) InterfaceOf(a netip.Addr) string  { return m.has[a] }

func TestLook(t *testing.T) {
	own, late, nat := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fe80::1"), netip.MustParseAddr("192.0.2.1")
	m := &machine{has: map[netip.Addr]string{own: "eth0"}}
	w := New(m, []netip.Addr{own, {}, own, late.WithZone("eth1"), nat}, nil)
	want := func(when string, want ...netip.Addr) {
		t.Helper()
		if got, err := w.Look(); !slices.Equal(got, want) || err != m.err {
			t.Errorf("%s: lost are %v (%v), want %v", when, got, err, want)
		}
	}
	want("at the start")
	m.has = map[netip.Addr]string{late: "eth1"}
	want("after a loss", own)
	m.has, m.err = nil, errors.New("too many open files")
	want("after an error", own)
	m.has, m.err = map[netip.Addr]string{own: "br0"}, nil
	want("after a return", late)
	if w.Interface(own) != "br0" || !w.IsLost(late.WithZone("eth1")) {
		t.Errorf("%s is on %q", own, w.Interface(own))
	}
}

func TestFormerAddressesAreBounded(t *testing.T) {
	m, a := &machine{}, netip.MustParseAddr("10.0.0.1")
	var w *Watch
	for range 3 * maxFormer {
		m.has = map[netip.Addr]string{a: "eth0"}
		w = New(m, []netip.Addr{a}, w)
		if w.IsLost(a) {
			t.Fatal(a, "is lost")
		}
		m.has = nil
		if !w.IsLost(a) {
			t.Fatal(a, "is not lost")
		}
		a = a.Next()
	}
	if lost := w.Lost(); len(lost) != maxFormer+1 || lost[1] != a.Prev().Prev() {
		t.Errorf("lost are %v", lost)
	}
}
