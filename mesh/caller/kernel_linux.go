//go:build !portable

package caller

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

var errVanished = errors.New(
	"the caller (user unknown, unit unknown) has closed its socket already, or is in another network namespace; " +
		"a program that closes right after sending needs the unit consul-mesh; see: consul doctor")

// Kernel identifies the processes behind local connections. The zero value is ready to use, and
// a Kernel is safe for concurrent use.
type Kernel struct {
	cgroups cgroups
	users   users
	trusted atomic.Bool // testStamps has succeeded

	testing sync.Mutex // guards failed
	failed  time.Time  // when testStamps last failed in trustsStamps

	mu       sync.Mutex   // guards the fields below
	redirect net.Listener // the listener for virtual addresses; may be nil
	open     bool
	diag     int // a NETLINK_SOCK_DIAG socket, if open
	reply    [4096]byte
}

// Close stops watching the cgroups and releases the netlink socket.
func (k *Kernel) Close() error {
	k.cgroups.close()
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.open {
		return nil
	}
	k.open = false
	return unix.Close(k.diag)
}

// control calls do with the descriptor of a connection or listener.
func control(c any, do func(fd int) error) error {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return fmt.Errorf("%T is no socket", c)
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = do(int(fd)) })
	return cmp.Or(closed, err)
}

// Destination returns the original destination address of a redirected IPv4 connection.
func Destination(c net.Conn) (to netip.AddrPort, err error) {
	err = control(c, func(fd int) error {
		// IPv6Mreq serves only as a buffer for the sockaddr_in that the kernel returns.
		v, err := unix.GetsockoptIPv6Mreq(fd, unix.SOL_IP, unix.SO_ORIGINAL_DST)
		to = netip.AddrPortFrom(netip.AddrFrom4([4]byte(v.Multiaddr[4:])), binary.BigEndian.Uint16(v.Multiaddr[2:]))
		return err
	})
	return to, err
}

// Of identifies the caller of an accepted TCP or Unix connection. Call it only once per connection. dialed is the result of
// Destination, or zero if the connection was not redirected. Pass the same rules as to Match: Of needs them to recognize UIDs above
// 65535.
func (k *Kernel) Of(c net.Conn, dialed netip.AddrPort, rules []Rule) (Caller, error) {
	if c.LocalAddr().Network() != "tcp" {
		return k.ofUnix(c)
	}
	from, local := addrPort(c.RemoteAddr()), addrPort(c.LocalAddr())
	var s stamp
	if local.Addr().IsLoopback() {
		_ = control(c, func(fd int) error { s = savedStamp(fd); return nil })
	}
	var uid uint32
	switch {
	case s == stamp{} || !k.trustsStamps():
		var id uint64
		var err error
		if uid, id, err = k.lookUp(from, cmp.Or(dialed, local)); err != nil {
			return Caller{}, err
		}
		if s.cgroup = 0; id != 0 {
			s.cgroup = cgroupHash(id)
		}
	case !isLocal(from.Addr(), dialed.Addr()):
		return Caller{}, fmt.Errorf("the caller at %s is on another machine or in another network namespace", from)
	default:
		if uid = k.users.uid(s.user, rules); uid == unknownUID { // look up the real UID, so that the log can name the user
			if owner, _, err := k.lookUp(from, cmp.Or(dialed, local)); err == nil && userHash(owner) == s.user {
				uid = owner
			}
		}
	}
	// Make sure c is still connected: after a reset, another connection may have reused the port.
	if control(c, func(fd int) error { _, err := unix.Getpeername(fd); return err }) != nil {
		return Caller{}, errors.New("the caller has reset its connection already")
	}
	return k.withCgroup(uid, s.cgroup)
}

// withCgroup returns the Caller for a UID and a cgroup hash. A hash of 0 means that the kernel reports no cgroups.
func (k *Kernel) withCgroup(uid uint32, hash uint64) (Caller, error) {
	if hash == 0 {
		return Caller{UID: uid}, nil
	}
	path, ok := k.cgroups.path(hash)
	if !ok {
		return Caller{}, errHidden(uid)
	}
	return Caller{uid, path}, nil
}

func errHidden(uid uint32) error {
	return fmt.Errorf("the caller (%s) is in a cgroup that has ended or that the proxy cannot see in /sys/fs/cgroup; see: consul doctor",
		Caller{UID: uid}.user())
}

// ofUnix identifies a Unix socket's peer from the credentials recorded at connect time.
func (k *Kernel) ofUnix(c net.Conn) (who Caller, err error) {
	err = control(c, func(fd int) error {
		cred, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
		if err != nil {
			return err
		}
		info := unix.PidfdInfo{Mask: unix.PIDFD_INFO_CGROUPID | unix.PIDFD_INFO_EXIT}
		if pidfd, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PEERPIDFD); err == nil {
			_ = unix.IoctlPidfdInfo(pidfd, &info) // fails before Linux 6.13
			_ = unix.Close(pidfd)
		}
		if info.Cgroupid == 0 {
			who = Caller{cred.Uid, cgroupOfProcess(cred)}
			if strings.HasPrefix(who.Cgroup+"/", "/../") { // The caller is outside this cgroup namespace, so it may be in a container.
				return errHidden(cred.Uid)
			}
			return nil
		}
		who, err = k.withCgroup(cred.Uid, cgroupHash(info.Cgroupid))
		return err
	})
	return who, err
}

// Struct sizes and constants from linux/inet_diag.h; see sock_diag(7).
const (
	diagRequestSize = 56 // struct inet_diag_req_v2
	diagMessageSize = 72 // struct inet_diag_msg
	diagCgroupID    = 21 // INET_DIAG_CGROUP_ID
	loopbackIndex   = 1  // LOOPBACK_IFINDEX
)

// lookUp returns the UID and cgroup ID of the TCP socket with the given local (from) and remote (to) addresses. The kernel finds a
// socket with SO_BINDTODEVICE only if the query names its device. lookUp therefore tries loopback first, and then the device that
// has the remote address.
func (k *Kernel) lookUp(from, to netip.AddrPort) (uid uint32, cgroup uint64, err error) {
	uid, cgroup, err = k.lookUpAt(loopbackIndex, from, to)
	if err == errVanished && !to.Addr().IsLoopback() && !virtual(to.Addr()) {
		if device := deviceOf(to.Addr()); device > loopbackIndex {
			return k.lookUpAt(device, from, to)
		}
	}
	return uid, cgroup, err
}

// virtual reports whether addr is in 240.0.0.0/4.
func virtual(addr netip.Addr) bool { return addr.Is4() && addr.As4()[0] >= 240 }

// deviceOf returns the index of the network device that has an address, or 0.
func deviceOf(addr netip.Addr) int {
	devices, _ := net.Interfaces()
	for _, d := range devices {
		if own, _ := d.Addrs(); contains(own, addr) {
			return d.Index
		}
	}
	return 0
}

func contains(all []net.Addr, addr netip.Addr) bool {
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(addr.AsSlice())
	})
}

func (k *Kernel) lookUpAt(device int, from, to netip.AddrPort) (uid uint32, cgroup uint64, err error) {
	var msg [unix.NLMSG_HDRLEN + diagRequestSize]byte
	binary.NativeEndian.PutUint32(msg[0:], uint32(len(msg)))
	binary.NativeEndian.PutUint16(msg[4:], unix.SOCK_DIAG_BY_FAMILY)
	binary.NativeEndian.PutUint16(msg[6:], unix.NLM_F_REQUEST)
	req := msg[unix.NLMSG_HDRLEN:]
	req[0], req[1] = unix.AF_INET6, unix.IPPROTO_TCP
	if from.Addr().Unmap().Is4() {
		req[0] = unix.AF_INET
	}
	binary.NativeEndian.PutUint32(req[4:], ^uint32(0)) // all states
	binary.BigEndian.PutUint16(req[8:], from.Port())
	binary.BigEndian.PutUint16(req[10:], to.Port())
	copy(req[12:], from.Addr().Unmap().AsSlice())
	copy(req[28:], to.Addr().Unmap().AsSlice())
	binary.NativeEndian.PutUint32(req[44:], uint32(device))
	binary.NativeEndian.PutUint64(req[48:], ^uint64(0)) // INET_DIAG_NOCOOKIE

	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.open {
		k.diag, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
		k.open = err == nil
	}
	n := 0
	if err == nil {
		_, err = unix.Write(k.diag, msg[:]) // the kernel answers within this call
	}
	if err == nil {
		n, err = unix.Read(k.diag, k.reply[:])
	}
	if err != nil {
		return 0, 0, fmt.Errorf("could not ask the kernel for the caller (NETLINK_SOCK_DIAG): %w", err)
	}
	return parseDiag(k.reply[:n])
}

// parseDiag decodes a sock_diag reply. It accepts only a connected socket that still has an owner. Other replies mislead: the
// kernel reports UID 0 for a closed socket, and returns a listening socket if no connection matches.
func parseDiag(reply []byte) (uid uint32, cgroup uint64, err error) {
	if len(reply) < unix.NLMSG_HDRLEN+diagMessageSize || binary.NativeEndian.Uint16(reply[4:]) != unix.SOCK_DIAG_BY_FAMILY {
		return 0, 0, errVanished
	}
	msg := reply[unix.NLMSG_HDRLEN:]
	state, inode := msg[1], binary.NativeEndian.Uint32(msg[68:])
	if inode == 0 || (state != unix.BPF_TCP_ESTABLISHED && state != unix.BPF_TCP_FIN_WAIT1 && state != unix.BPF_TCP_FIN_WAIT2) {
		return 0, 0, errVanished
	}
	for attrs := msg[diagMessageSize:]; len(attrs) >= unix.SizeofRtAttr; {
		size := int(binary.NativeEndian.Uint16(attrs))
		if size < unix.SizeofRtAttr || size > len(attrs) {
			break
		}
		if binary.NativeEndian.Uint16(attrs[2:]) == diagCgroupID && size == unix.SizeofRtAttr+8 {
			cgroup = binary.NativeEndian.Uint64(attrs[unix.SizeofRtAttr:])
		}
		attrs = attrs[min((size+3)&^3, len(attrs)):]
	}
	return binary.NativeEndian.Uint32(msg[64:]), cgroup, nil
}
