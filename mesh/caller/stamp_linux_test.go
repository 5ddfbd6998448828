//go:build !portable

package caller

import (
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"testing"
)

// recordedSYN is from root in the root cgroup, on a little-endian machine with the rules of mesh-redirect.
const recordedSYN = "4500003c04934000400638277f0000017f000001d5bc55ef58be8911b302f24ea00296b8fe30ff28" +
	"0204ffd70402080a45de421f000000000103030a"

func TestParseStamp(t *testing.T) {
	syn, _ := hex.DecodeString(recordedSYN)
	want := stamp{0x049396b8, 0xff28b302f24e}
	if got := parseStamp(syn); got != want {
		t.Errorf("parsed %x, want %x", got, want)
	}
	if got := (stamp{userHash(0), cgroupHash(1)}); got != want && binary.NativeEndian.Uint16([]byte{1, 0}) == 1 {
		t.Errorf("computed %x, want %x", got, want)
	}
	for n := range 40 {
		if got := parseStamp(syn[:n]); got != (stamp{}) {
			t.Errorf("%d bytes give %x", n, got)
		}
	}
	clear(syn[28:32])
	if got := parseStamp(syn); got != (stamp{}) {
		t.Errorf("a SYN without an acknowledgment number gives %x", got)
	}
}

func TestUsers(t *testing.T) {
	seen := map[uint32]uint32{}
	for uid := range uint32(1 << 16) {
		if other, taken := seen[userHash(uid)]; taken {
			t.Errorf("the users %d and %d have the same hash", other, uid)
		}
		seen[userHash(uid)] = uid
	}
	var u users
	rules := []Rule{{"a", "a", -1}, {"b", "", 100000}}
	for uid, want := range map[uint32]uint32{0: 0, overflowUID: overflowUID, 100000: 100000, 100001: unknownUID} {
		if got := u.uid(userHash(uid), rules); got != want {
			t.Errorf("user %d is taken for %d, want %d", uid, got, want)
		}
	}
}

func TestStampsOfOtherMachines(t *testing.T) {
	dialed := netip.MustParseAddr("240.0.0.1")
	for from, want := range map[string]bool{"127.0.0.9": true, "::1": true, "240.0.0.1": true, "198.51.100.77": false} {
		if isLocal(netip.MustParseAddr(from), dialed) != want {
			t.Errorf("%s is local: want %v", from, want)
		}
	}
}
