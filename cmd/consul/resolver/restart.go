package resolver

import (
	"context"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/miekg/dns"
)

// maxHeld is how many queries restartResolved forwards. Clients beyond that limit have to retry.
const maxHeld = 512

// restartResolved restarts systemd-resolved, which cannot reload before version 256. No query is refused meanwhile.
//
// A second socket on the stub's address holds the queries. resolved binds its own socket to the loopback interface, so the kernel
// prefers that one whenever it exists.
func (m *Machine) restartResolved(ctx context.Context) error {
	reuse := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) // otherwise the bind fails
		})
	}}
	if m.Root == "/" {
		if holder, err := reuse.ListenPacket(ctx, "udp", stubAddr+":53"); err == nil { // without it, the gap is a fraction of a second
			defer passOn(holder)
		}
	}
	m.say("Restarting systemd-resolved.")
	return m.systemctl(ctx, "restart", resolvedUnit)
}

// passOn sends the queries that wait in holder to the stub, returns the replies, and closes holder.
func passOn(holder net.PacketConn) {
	defer holder.Close()
	var wg sync.WaitGroup
	defer wg.Wait()
	_ = holder.SetReadDeadline(time.Now().Add(pollEvery)) // the socket is open
	for range maxHeld {
		message := make([]byte, dns.DefaultMsgSize)
		n, client, err := holder.ReadFrom(message)
		if err != nil {
			return
		}
		wg.Go(func() {
			stub, err := net.Dial("udp", holder.LocalAddr().String())
			if err != nil {
				return
			}
			defer stub.Close()
			_ = stub.SetDeadline(time.Now().Add(lookupTimeout))
			if _, err = stub.Write(message[:n]); err == nil {
				n, err = stub.Read(message)
			}
			if err == nil {
				_, _ = holder.WriteTo(message[:n], client) // the client repeats a query that gets no reply
			}
		})
	}
}
