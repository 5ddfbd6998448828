//go:build !portable

package checks

import (
	"encoding/binary"
	"errors"
	"net"
	"testing"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"

	"consul.internal/test/harness"
)

func dialPing(t *testing.T, host string) *net.UDPConn {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "udp", net.JoinHostPort(host, unusedPort))
	if err != nil {
		harness.Unavailable(t, "%v", err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn.(*net.UDPConn)
}

func TestUDPPingOfLiveHost(t *testing.T) {
	for _, host := range []string{harness.Loopback(t), "::1"} {
		t.Run(host, func(t *testing.T) {
			if err := pingUDP(dialPing(t, host), time.Now().Add(time.Minute)); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestRouterDoesNotAnswerForHost pings a silent port, and lets another address of loopback send "port unreachable".
func TestRouterDoesNotAnswerForHost(t *testing.T) {
	host := harness.Loopback(t)
	router, err := icmp.ListenPacket("ip4:icmp", harness.Loopback(t))
	if err != nil {
		harness.Unavailable(t, "the test needs a raw socket: %v", err)
	}
	defer router.Close()
	silent, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", net.JoinHostPort(host, unusedPort))
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	conn, result := dialPing(t, host), make(chan error, 1)
	go func() { result <- pingUDP(conn, time.Now().Add(time.Minute)) }()
	if _, _, err := silent.ReadFrom(make([]byte, 16)); err != nil {
		t.Fatal(err)
	}
	from, to := conn.LocalAddr().(*net.UDPAddr), conn.RemoteAddr().(*net.UDPAddr)
	quoted, err := (&ipv4.Header{Version: 4, Len: 20, TotalLen: 28, TTL: 64, Protocol: 17, Src: from.IP, Dst: to.IP}).Marshal()
	if err != nil {
		t.Fatal(err)
	}
	for _, field := range []int{from.Port, to.Port, 8, 0} {
		quoted = binary.BigEndian.AppendUint16(quoted, uint16(field))
	}
	packet, err := (&icmp.Message{Type: ipv4.ICMPTypeDestinationUnreachable, Code: 3, Body: &icmp.DstUnreach{Data: quoted}}).Marshal(nil)
	if err == nil {
		_, err = router.WriteTo(packet, &net.IPAddr{IP: from.IP})
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := <-result; !errors.Is(err, errOtherRefuses) {
		t.Errorf("the ping ends with %v", err)
	}
}
