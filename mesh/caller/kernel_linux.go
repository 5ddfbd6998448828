package caller

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

var errVanished = errors.New(
	"the caller (user unknown, unit unknown) has closed its socket already, or is in another network namespace; " +
		"a program that closes right after sending needs an upstream with local_bind_socket_path")

// Kernel identifies the processes behind local connections. The zero value is ready to use, and
// a Kernel is safe for concurrent use.
type Kernel struct {
	cgroups cgroups

	mu    sync.Mutex // guards the fields below
	open  bool
	diag  int // a NETLINK_SOCK_DIAG socket, if open
	reply [4096]byte
}

// Close releases the netlink socket.
func (k *Kernel) Close() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.open {
		return nil
	}
	k.open = false
	return unix.Close(k.diag)
}

func control(c net.Conn, do func(fd int) error) error {
	raw, err := c.(syscall.Conn).SyscallConn()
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

// Of identifies the caller of an accepted TCP or Unix connection. The dialed address is the
// result of Destination, or zero if the connection was not redirected.
func (k *Kernel) Of(c net.Conn, dialed netip.AddrPort) (Caller, error) {
	from, tcp := c.RemoteAddr().(*net.TCPAddr)
	if !tcp {
		return k.ofUnix(c)
	}
	uid, cgroup, err := k.lookUp(from.AddrPort(), cmp.Or(dialed, c.LocalAddr().(*net.TCPAddr).AddrPort()))
	if err != nil {
		return Caller{}, err
	}
	// Make sure c is still connected: after a reset, another process may have reused the port.
	if control(c, func(fd int) error { _, err := unix.Getpeername(fd); return err }) != nil {
		return Caller{}, errVanished
	}
	return k.withCgroup(uid, cgroup)
}

func (k *Kernel) withCgroup(uid uint32, id uint64) (Caller, error) {
	path, ok := k.cgroups.path(id)
	if !ok {
		return Caller{}, fmt.Errorf(
			"the caller (user %d, unit unknown) is in a cgroup that has ended or that the agent cannot see in /sys/fs/cgroup", uid)
	}
	return Caller{uid, path}, nil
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
			return nil
		}
		who, err = k.withCgroup(cred.Uid, info.Cgroupid)
		return err
	})
	return who, err
}

// Struct sizes and constants from linux/inet_diag.h; see sock_diag(7).
const (
	diagRequestSize = 56 // struct inet_diag_req_v2
	diagMessageSize = 72 // struct inet_diag_msg
	diagCgroupID    = 21 // INET_DIAG_CGROUP_ID
)

// lookUp returns the UID and cgroup ID of the TCP socket with the given local (from) and
// remote (to) addresses.
func (k *Kernel) lookUp(from, to netip.AddrPort) (uid uint32, cgroup uint64, err error) {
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

// parseDiag decodes a sock_diag reply. It accepts only a connected socket that still has an owner,
// because the kernel reports UID 0 for closed sockets and a listener if no connection matches.
func parseDiag(reply []byte) (uid uint32, cgroup uint64, err error) {
	if len(reply) < unix.NLMSG_HDRLEN+diagMessageSize || binary.NativeEndian.Uint16(reply[4:]) != unix.SOCK_DIAG_BY_FAMILY {
		return 0, 0, errVanished
	}
	msg := reply[unix.NLMSG_HDRLEN:]
	state, inode := msg[1], binary.NativeEndian.Uint32(msg[68:])
	if inode == 0 || state != unix.BPF_TCP_ESTABLISHED && state != unix.BPF_TCP_FIN_WAIT1 && state != unix.BPF_TCP_FIN_WAIT2 {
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
