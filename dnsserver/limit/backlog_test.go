package limit

import (
	"hash/maphash"
	"net/netip"
	"slices"
	"testing"
)

func TestBusyClientDropsItsOwnQueries(t *testing.T) {
	b := newBacklog[int](8)
	busy := netip.MustParseAddr("10.0.0.1")
	quiet := busy
	for uint8(maphash.Comparable(b.seed, quiet)) == uint8(maphash.Comparable(b.seed, busy)) {
		quiet = quiet.Next()
	}
	var dropped, left []int
	for i := range 12 {
		from := busy
		if i == 0 || i == 2 {
			from = quiet
		}
		if v, full := b.push(i, from); full {
			dropped = append(dropped, v)
		}
	}
	for b.len() > 0 {
		left = append(left, b.pop())
	}
	if !slices.Equal(dropped, []int{1, 3, 4, 5}) || !slices.Equal(left, []int{0, 2, 6, 7, 8, 9, 10, 11}) || b.clients != 0 {
		t.Errorf("dropped %v and kept %v; %d clients are left", dropped, left, b.clients)
	}
}
