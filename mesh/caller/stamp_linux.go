//go:build !portable

package caller

import (
	"encoding/binary"
	"math/bits"
	"net"
	"net/netip"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// stamp identifies a caller's user and cgroup at connect time. The nftables rules in systemd/mesh-redirect write a stamp into every
// SYN to a loopback address, and the listener saves the SYN. The fields are hashes, because nft cannot copy the values themselves.
// The zero value means that the SYN had no stamp.
type stamp struct {
	user   uint32 // carried in the IPv4 ID (or IPv6 flow label) and the TCP window
	cgroup uint64 // 48 bits, in the urgent pointer and the acknowledgment number
}

// readsStamps is the IP TTL that the listener sets to tell the nftables rules that the proxy reads SYN stamps.
const readsStamps = 239

func userHash(uid uint32) uint32 {
	var key [4]byte
	binary.NativeEndian.PutUint32(key[:], uid)
	return jhash(key[:], 0) // with this seed, all UIDs of 16 bits have distinct hashes
}

func cgroupHash(id uint64) uint64 {
	var key [8]byte
	binary.NativeEndian.PutUint64(key[:], id)
	return uint64(jhash(key[:], 2)>>16)<<32 | uint64(jhash(key[:], 3))
}

// jhash computes nft's "jhash KEY mod 4294967295 seed SEED offset 1" for a key of 4 or 8 bytes. This is Bob Jenkins' lookup3 hash,
// except that a result of 0 becomes 1.
func jhash(key []byte, seed uint32) uint32 {
	c := 0xdeadbeef + uint32(len(key)) + seed
	a, b := c+binary.LittleEndian.Uint32(key), c
	if len(key) == 8 {
		b += binary.LittleEndian.Uint32(key[4:])
	}
	for _, turn := range [...]int{14, 11, 25, 16, 4, 14, 24} {
		a, b, c = b, (c^b)-bits.RotateLeft32(b, turn), a
	}
	return max(b, 1)
}

// savedStamp returns the stamp in an accepted socket's saved SYN. The kernel returns the saved SYN only once.
func savedStamp(fd int) stamp {
	var syn [128]byte
	size := uint32(len(syn))
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.IPPROTO_TCP, unix.TCP_SAVED_SYN,
		uintptr(unsafe.Pointer(&syn)), uintptr(unsafe.Pointer(&size)), 0)
	if errno != 0 {
		return stamp{}
	}
	return parseStamp(syn[:size])
}

// parseStamp extracts the stamp from the IP and TCP headers of a SYN. An acknowledgment number of 0 means that the SYN was not
// stamped.
func parseStamp(syn []byte) stamp {
	const ipv6Header, tcpHeader = 40, 20
	var high, tcp []byte
	switch {
	case len(syn) < ipv6Header:
	case syn[0]>>4 == 4:
		high, tcp = syn[4:], syn[min(int(syn[0]&15)*4, len(syn)):]
	case syn[6] == unix.IPPROTO_TCP:
		high, tcp = syn[2:], syn[ipv6Header:]
	}
	be := binary.BigEndian
	if len(tcp) < tcpHeader || be.Uint32(tcp[8:]) == 0 {
		return stamp{}
	}
	return stamp{
		user:   uint32(be.Uint16(high))<<16 | uint32(be.Uint16(tcp[14:])),
		cgroup: uint64(be.Uint16(tcp[18:]))<<32 | uint64(be.Uint32(tcp[8:])),
	}
}

// isLocal reports whether from is an address of this machine. Only local stamps can be trusted: other machines and containers can
// forge a stamp, and can reach a loopback address if route_localnet is set.
func isLocal(from, dialed netip.Addr) bool {
	if from.IsLoopback() || from == dialed { // a local connection to a virtual address has that address as its source
		return true
	}
	own, _ := net.InterfaceAddrs()
	return contains(own, from)
}

// users caches the mapping from user hashes to UIDs.
type users struct {
	mu   sync.Mutex
	uids map[uint32]uint32
}

// uid returns the UID with the given hash, or unknownUID. It tries all 16-bit UIDs, and then the UIDs in rules.
func (u *users) uid(hash uint32, rules []Rule) uint32 {
	if uid := u.small(hash); uid != unknownUID {
		return uid
	}
	for _, r := range rules {
		if r.uid >= 0 && userHash(uint32(r.uid)) == hash {
			return uint32(r.uid)
		}
	}
	return unknownUID
}

func (u *users) small(hash uint32) uint32 {
	const maxCached = 1024
	u.mu.Lock()
	defer u.mu.Unlock()
	if uid, ok := u.uids[hash]; ok {
		return uid
	}
	if u.uids == nil || len(u.uids) >= maxCached {
		u.uids = map[uint32]uint32{}
	}
	u.uids[hash] = unknownUID
	for uid := range uint32(1 << 16) {
		if userHash(uid) == hash {
			u.uids[hash] = uid
			break
		}
	}
	return u.uids[hash]
}
