package recurse

import (
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// localFor is how long the list of this machine's addresses is used before it is read again.
const localFor = 5 * time.Second

// localAddrs caches the addresses of this machine.
type localAddrs struct {
	list    func() ([]net.Addr, error)
	reading sync.Mutex
	current atomic.Pointer[addrSet]
}

type addrSet struct {
	addrs map[netip.Addr]bool
	read  time.Time
}

// has reports whether a network interface has the address. Only rereading the addresses allocates and makes system calls, at most
// once per localFor.
func (l *localAddrs) has(a netip.Addr) bool {
	set := l.current.Load()
	if set == nil || time.Since(set.read) >= localFor {
		set = l.refresh(set)
	}
	return set.addrs[a.Unmap().WithZone("")]
}

func (l *localAddrs) refresh(old *addrSet) *addrSet {
	l.reading.Lock()
	defer l.reading.Unlock()
	if set := l.current.Load(); set != old {
		return set
	}
	set := &addrSet{map[netip.Addr]bool{}, time.Now()}
	addrs, err := l.list()
	if err != nil && old != nil {
		set.addrs = old.addrs
		addrs = nil
	}
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			set.addrs[p.Addr().Unmap()] = true
		}
	}
	l.current.Store(set)
	return set
}
