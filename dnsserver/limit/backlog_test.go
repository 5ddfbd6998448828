package limit

import (
	"hash/maphash"
	"net/netip"
	"slices"
	"testing"
)

func TestBusyClientDropsItsOwnQueries(t *testing.T) {
	b := newBacklog[int]()
	busy := netip.MustParseAddr("10.0.0.1")
	quiet := busy
	for uint8(maphash.Comparable(b.seed, quiet)) == uint8(maphash.Comparable(b.seed, busy)) {
		quiet = quiet.Next()
	}
	var dropped, left []int
	for i := range 12 {
		from := busy
		if i == 2 || i == 11 {
			from = quiet
		}
		if b.push(i, from, 1); b.len() > 8 {
			dropped = append(dropped, b.drop())
		}
	}
	for b.len() > 0 {
		left = append(left, b.pop())
	}
	if !slices.Equal(dropped, []int{0, 1, 3, 4}) || !slices.Equal(left, []int{5, 2, 6, 11, 7, 8, 9, 10}) || len(b.turns) != 0 {
		t.Errorf("dropped %v and kept %v; %d clients are left", dropped, left, len(b.turns))
	}
}
