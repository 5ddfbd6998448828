package doctor

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miekg/dns"

	"consul.internal/cmd/consul/agentunit"
	machineresolver "consul.internal/cmd/consul/resolver"
	"consul.internal/configs"
)

// dialTimeout bounds one attempt to reach a port.
const dialTimeout = 3 * time.Second

// machine abstracts the operating system, so that tests can simulate faults.
type machine struct {
	host   configs.Host
	listen func(network, addr string) error
	dial   func(ctx context.Context, addr string) error
	lookup func(ctx context.Context, name string) ([]netip.Addr, error)
	query  func(ctx context.Context, server netip.AddrPort, name string) (*dns.Msg, error)
	web    http.RoundTripper               // for requests to other servers
	synced func() (bool, error)            // whether the clock is synchronised
	files  func(pid int) (uint64, error)   // a process's open file limit; pid 0 means this process
	room   func(path string) (room, error) // free space at path
	root   string                          // directory that contains /etc and /run
	now    func() time.Time
	sleep  func(time.Duration)

	systemctl agentunit.Ask
	userOf    func(ctx context.Context, unit string) *agentunit.User
	euid      int
	refusal   func(context.Context) error // why "consul resolver on" would refuse
	access    func(path string, mode uint32) error
}

// room is a file system's free space, in bytes and inodes.
type room struct{ bytes, files uint64 }

func systemMachine() machine {
	return machine{
		host: configs.SystemHost(), listen: listen, dial: dial, query: query, web: http.DefaultTransport,
		lookup: func(ctx context.Context, name string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", name)
		},
		synced: synced, files: openFiles, room: roomAt, root: "/", now: time.Now, sleep: time.Sleep, systemctl: agentunit.Systemctl,
		userOf: agentunit.OfUnit, euid: os.Geteuid(), refusal: machineresolver.ThisMachine(nil).Refusal, access: unix.Access,
	}
}

// listen tests whether addr can be bound, by opening and closing a listener.
func listen(network, addr string) error {
	if network == "udp" {
		c, err := net.ListenPacket(network, addr)
		if err != nil {
			return err
		}
		return c.Close()
	}
	l, err := net.Listen(network, addr)
	if err != nil {
		return err
	}
	return l.Close()
}

func dial(ctx context.Context, addr string) error {
	d := net.Dialer{Timeout: dialTimeout}
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	return c.Close()
}

func openFiles(pid int) (uint64, error) {
	if pid == 0 {
		var r unix.Rlimit
		err := unix.Getrlimit(unix.RLIMIT_NOFILE, &r)
		return uint64(r.Max), err // Go raises the soft limit to the hard one
	}
	f, err := os.Open(filepath.Join("/proc", strconv.Itoa(pid), "limits"))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if rest, ok := strings.CutPrefix(lines.Text(), "Max open files"); ok {
			if fields := strings.Fields(rest); len(fields) > 0 {
				return strconv.ParseUint(fields[0], 10, 64)
			}
		}
	}
	return 0, errors.New("no \"Max open files\" in " + f.Name())
}

func roomAt(path string) (room, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(path, &s); err != nil {
		return room{}, fmt.Errorf("could not read the free space of %s: %w", path, err)
	}
	r := room{bytes: uint64(max(s.Bavail, 0)) * uint64(s.Bsize), files: uint64(max(s.Ffree, 0))}
	if s.Files == 0 {
		r.files = ^uint64(0) // btrfs and others have no such limit
	}
	return r, nil
}

// etc resolves path relative to m.root.
func (m machine) etc(path string) string { return filepath.Join(m.root, path) }

// reachable converts a listen address to one that can be dialed locally, by replacing an
// unspecified IP with loopback.
func reachable(a netip.AddrPort) netip.AddrPort {
	switch {
	case !a.Addr().IsUnspecified():
		return a
	case a.Addr().Is4():
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), a.Port())
	}
	return netip.AddrPortFrom(netip.IPv6Loopback(), a.Port())
}
