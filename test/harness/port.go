package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"syscall"
	"testing"
)

// Port draws from these ports. They and their locks lie below the ephemeral ports, which begin at 32768 on Linux.
const (
	firstPort = 24000
	portCount = 4000
)

// Port returns a port of 127.0.0.1 that stays free for TCP and UDP until the test ends.
//
// A test that listens on port 0 and closes the socket has no such port: the kernel may give it to the next listener or
// connection of any process. The kernel never chooses one of these ports, and a listener on a second port keeps other tests away.
func Port(t testing.TB) string {
	t.Helper()
	for range 100 {
		port := firstPort + rand.IntN(portCount)
		lock, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port+portCount))
		if err != nil {
			continue
		}
		t.Cleanup(func() { _ = lock.Close() })
		if unused(fmt.Sprint("127.0.0.1:", port)) {
			return strconv.Itoa(port)
		}
	}
	t.Fatalf("no free port from %d to %d", firstPort, firstPort+portCount-1)
	return ""
}

func unused(addr string) bool {
	if runtime.GOOS == "linux" { // elsewhere net.Listen may take this lock itself
		// A child that another test forks now would keep the sockets open until its exec.
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return false
	}
	defer l.Close()
	u, err := net.ListenPacket("udp", addr)
	return err == nil && u.Close() == nil
}
