package checks

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"consul.internal/model/catalog"
)

const (
	// unusedPort is the base port of traceroute, on which hosts are not expected to listen.
	unusedPort = "33434"
	// pingAgain is how long a probe waits before it repeats its packet.
	pingAgain = 700 * time.Millisecond
)

// pingProbe returns a probe that pings host without special privileges. It sends an ICMP echo request if net.ipv4.ping_group_range
// allows that. Otherwise it sends UDP to an unused port, and passes if the host itself answers "port unreachable".
func pingProbe(host string, n network) probe {
	return func(ctx context.Context) (catalog.Status, string) {
		conn, err := n.dial(ctx, "udp", net.JoinHostPort(host, unusedPort)) // only resolves and vets the address; sends nothing
		if err != nil {
			return catalog.Critical, err.Error()
		}
		defer conn.Close() //nolint:errcheck // a datagram socket has nothing to flush
		udp, _ := conn.(*net.UDPConn)
		to, ok := conn.RemoteAddr().(*net.UDPAddr)
		if udp == nil || !ok {
			return catalog.Critical, "The checker's network has no UDP sockets for pings"
		}
		how, ping := "UDP", func(until time.Time) error { return pingUDP(udp, until) }
		if echo, request, err := listenICMP(to.IP); err == nil {
			defer echo.Close() //nolint:errcheck // likewise
			how, ping = "ICMP", func(until time.Time) error { return pingICMP(echo, request, to.IP, until) }
		}
		for ctx.Err() == nil {
			err := ping(time.Now().Add(pingAgain))
			if err == nil {
				return catalog.Passing, "The node answers pings"
			}
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				return catalog.Critical, err.Error()
			}
		}
		return catalog.Critical, "The node does not answer " + how + " pings at " + host
	}
}

var errOtherRefuses = errors.New(`a router or firewall answers the UDP ping with "port unreachable", and the node itself does not; ` +
	`let the checker send ICMP pings with the sysctl net.ipv4.ping_group_range`)

func pingUDP(conn *net.UDPConn, until time.Time) error {
	if err := keepICMPErrors(conn); err != nil {
		return err
	}
	_ = conn.SetDeadline(until) // the write below reports any error
	_, err := conn.Write([]byte("ping"))
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	switch {
	case refusedByPeer(conn):
		return nil
	case errors.Is(err, syscall.ECONNREFUSED):
		return errOtherRefuses
	}
	return err
}

// listenICMP opens an unprivileged ICMP socket for the IP family of to. It also returns an encoded echo request for that family.
func listenICMP(to net.IP) (*icmp.PacketConn, []byte, error) {
	network, local, message := "udp4", "0.0.0.0", icmp.Message{Type: ipv4.ICMPTypeEcho, Body: &icmp.Echo{Seq: 1}}
	if to.To4() == nil {
		network, local, message.Type = "udp6", "::", ipv6.ICMPTypeEchoRequest
	}
	request, err := message.Marshal(nil)
	if err != nil {
		return nil, nil, err
	}
	conn, err := icmp.ListenPacket(network, local)
	return conn, request, err
}

// pingICMP sends one echo request and waits for the reply. The kernel matches replies to this socket's requests but does not check
// the sender, so pingICMP does.
func pingICMP(conn *icmp.PacketConn, request []byte, to net.IP, until time.Time) error {
	_ = conn.SetDeadline(until) // the write below reports any error
	_, err := conn.WriteTo(request, &net.UDPAddr{IP: to})
	for err == nil {
		var from net.Addr
		_, from, err = conn.ReadFrom(make([]byte, 64))
		if sender, ok := from.(*net.UDPAddr); err == nil && ok && sender.IP.Equal(to) {
			return nil
		}
	}
	return err
}
