package wire

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/tlsx"
	"consul.internal/model/reach"
)

// firstHandshake is the first byte of the cluster handshake, which begins an RPC or subscription connection to a server. The handshake
// is needed because two sites may use the same addresses, or two clusters may exchange theirs. Nothing else tells their servers apart.
//
// The dialer sends firstHandshake, the datacenter and the cluster ID with a 1-byte length each, and the first byte of the protocol.
// It then sends its data without waiting. The server's answer precedes the server's data, so the handshake costs no round trip.
const firstHandshake byte = 0xc4

// maxMisdirected limits the size of an addressSet, in which a Mux remembers the wrong addresses that it has logged.
const maxMisdirected = 4096

// errMisdirected means that a connection was meant for another datacenter or cluster. Only the dialer logs the mismatch.
var errMisdirected = errors.New("the connection was meant for another datacenter or cluster")

// Remote identifies a server of any datacenter. The server must support the cluster handshake.
type Remote struct {
	Addr       string
	Datacenter string
	Cluster    string // ID of its raft cluster; "" accepts any
}

// DialRemoteCalls is like DialCallsIn. If another datacenter or cluster answers, the first Read fails.
func (m *Mux) DialRemoteCalls(ctx context.Context, to Remote) (net.Conn, error) {
	return m.dialRemote(ctx, to, firstCalls)
}

// DialRemoteNames is like DialNamesIn. If another datacenter or cluster answers, the first Read fails.
func (m *Mux) DialRemoteNames(ctx context.Context, to Remote) (net.Conn, error) {
	return m.dialRemote(ctx, to, firstNames)
}

func (m *Mux) dialRemote(ctx context.Context, to Remote, first byte) (net.Conn, error) {
	clusterHandshake := []byte{firstHandshake}
	for _, text := range []string{to.Datacenter, to.Cluster} {
		if len(text) > maxID {
			return nil, fault.Newf(fault.Invalid, "the datacenter or cluster ID %.20q… of server %s is longer than %d bytes",
				text, to.Addr, maxID)
		}
		clusterHandshake = append(append(clusterHandshake, byte(len(text))), text...)
	}
	try := m.attempt(to.Datacenter, to.Addr)
	c, err := m.dial(ctx, try, func(c net.Conn) error {
		_, err := c.Write(append(clusterHandshake, first))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("could not connect to server %s: %w", to.Addr, err)
	}
	return try.watch(&handshakenConn{Conn: c, answered: sync.OnceValue(func() error { return m.readHandshakeReply(c, to) })}), nil
}

// handshakenConn is a connection whose first Read consumes and checks the reply to the cluster handshake.
type handshakenConn struct {
	net.Conn
	answered func() error
}

func (c *handshakenConn) NetConn() net.Conn { return c.Conn }

func (c *handshakenConn) Read(p []byte) (int, error) {
	if err := c.answered(); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// readHandshakeReply returns an error unless the expected server has answered. A closed connection also counts as a wrong server,
// because the expected one would answer.
func (m *Mux) readHandshakeReply(c net.Conn, to Remote) error {
	a, err := readAnswer(c)
	isLocal := to.Datacenter == m.deps.Datacenter
	switch {
	case err != nil && isLocal:
		return err
	case err != nil:
		if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
			m.deps.Replaced(to.Addr)
		}
		return fmt.Errorf("the server at %s did not confirm that it belongs to datacenter %s: %w", to.Addr, to.Datacenter, err)
	case a.reason == Accepted:
		m.misdirected.forget(to.Addr)
		return nil
	case a.reason == OtherDatacenter && isLocal:
		err = reach.Mark(reach.OtherDatacenter, a.id,
			fmt.Errorf("the server at %s belongs to datacenter %q instead of %s", to.Addr, a.id, to.Datacenter))
	case a.reason == OtherDatacenter:
		err = fmt.Errorf("the server at %s belongs to datacenter %q instead of %s: "+
			"give the servers of %[3]s an advertise_addr_wan that leads to them from here", to.Addr, a.id, to.Datacenter)
		err = reach.Mark(reach.OtherDatacenter, a.id, err)
	case a.reason == OtherCluster && a.id == "": // the server is still starting; not worth logging
		return reach.Mark(reach.OK, "", fault.Newf(fault.Unavailable, "the server at %s has not joined a cluster yet", to.Addr))
	case a.reason == OtherCluster && isLocal:
		m.deps.Replaced(to.Addr)
		err = reach.Mark(reach.OtherCluster, "", fmt.Errorf("the server at %s belongs to cluster %q instead of %s", to.Addr, a.id, to.Cluster))
	case a.reason == OtherCluster:
		m.deps.Replaced(to.Addr)
		err = fmt.Errorf("the server at %s belongs to cluster %q, but datacenter %s is cluster %s: "+
			"see \"consul federation status\"", to.Addr, a.id, to.Datacenter, to.Cluster)
		err = reach.Mark(reach.OK, "", err) // the path works, and package wan reports the second cluster
	default:
		err = fmt.Errorf("the server at %s refused the connection for an unknown reason (%d)", to.Addr, a.reason)
	}
	if m.misdirected.add(to.Addr) {
		m.log.Warn("The address of a server leads to another server, and is not used", zap.Error(err))
	}
	return fault.With(fault.Unavailable, err)
}

// acceptHandshake reads the rest of a cluster handshake, answers it, and returns the first byte of the protocol that follows. plain
// means that the connection lacks the required TLS. Such a connection gets no answer, so that it learns nothing; the caller refuses
// it.
func (m *Mux) acceptHandshake(c net.Conn, plain bool) (first byte, err error) {
	datacenter, cluster, first, err := readHandshake(c)
	switch {
	case err != nil:
		return 0, fmt.Errorf("could not read the handshake of an agent: %w", err)
	case first != firstCalls && first != firstNames:
		return 0, fault.Newf(fault.Invalid, "unknown protocol after a handshake (0x%02x): only RPC calls and name updates may follow", first)
	case plain:
		return first, nil
	}
	var a answer
	if own := m.deps.ClusterID(); datacenter != m.deps.Datacenter {
		a = answer{reason: OtherDatacenter, id: m.deps.Datacenter}
	} else if cluster != "" && cluster != own && (own != "" || cluster != m.deps.Home()) {
		a = answer{reason: OtherCluster, id: own}
	}
	if _, err := c.Write(a.append(nil)); err != nil || a.reason == Accepted {
		return first, err
	}
	tlsx.Drain(c) // closing with unread data would reset the connection, and the dialer would lose the answer
	return 0, errMisdirected
}

func readHandshake(r io.Reader) (datacenter, cluster string, first byte, err error) {
	var room [1 + maxID]byte // a text and the byte after it
	if _, err := io.ReadFull(r, room[:1]); err != nil {
		return "", "", 0, err
	}
	next := room[0]
	for _, text := range []*string{&datacenter, &cluster} {
		n := int(next)
		if n > maxID {
			return "", "", 0, fault.Newf(fault.Invalid, "a name in it is longer than %d bytes", maxID)
		}
		if _, err := io.ReadFull(r, room[:n+1]); err != nil {
			return "", "", 0, err
		}
		*text, next = string(room[:n]), room[n]
	}
	return datacenter, cluster, next, nil
}

// addressSet holds the addresses at which a wrong server answered the last dial. It suppresses repeated warnings, because the
// router retries each address twice a second.
type addressSet struct {
	mu    sync.Mutex
	addrs map[string]bool
}

// add inserts addr, and reports whether it was new.
func (s *addressSet) add(addr string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.addrs[addr] {
		return false
	}
	if s.addrs == nil || len(s.addrs) >= maxMisdirected {
		s.addrs = map[string]bool{}
	}
	s.addrs[addr] = true
	return true
}

func (s *addressSet) forget(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.addrs, addr)
}
