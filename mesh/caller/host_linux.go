//go:build !portable

package caller

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// CheckCgroups returns a Finding if this process cannot see or watch the cgroups of callers, and nil otherwise.
func (k *Kernel) CheckCgroups() *Finding {
	root := mountPoint()
	exists := func(name string) bool {
		_, err := os.Stat(root + name)
		return err == nil
	}
	switch {
	case root == "":
		return &Finding{
			Problem: "the proxy sees no cgroup v2 in /sys/fs/cgroup, so connect.unit never matches and connect.user also matches in containers",
			Cure:    "boot with systemd.unified_cgroup_hierarchy=1; in a container, mount the host's /sys/fs/cgroup read-only",
		}
	// Every cgroup but the host's root has cgroup.type, so that file reveals a cgroup namespace. A container that runs systemd
	// (init.scope) is accepted, because it counts as a separate machine.
	case exists("/cgroup.type") && !exists("/init.scope"):
		return &Finding{
			Problem: "the proxy has a cgroup namespace of its own, so it refuses all callers outside of its container",
			Cure:    "run it in the host's cgroup namespace: docker run --cgroupns=host, or cgroup: host in a Compose file",
		}
	}
	if err := k.cgroups.watch(); err != nil {
		return &Finding{
			Problem: "the proxy cannot watch the cgroups, so it refuses callers whose unit ends right after connecting: " + err.Error(),
			Cure:    "raise the sysctl fs.inotify.max_user_instances",
		}
	}
	return nil
}

var errNoStamp = errors.New("the rules of consul-mesh do not tell the proxy who is calling")

// CheckStamps returns a Finding if the proxy cannot identify callers from their SYN packets (see stamp), and nil otherwise.
func (k *Kernel) CheckStamps() *Finding {
	err := k.testStamps()
	if err == nil {
		return nil
	}
	f := &Finding{
		Problem: err.Error() + ": messages of programs that close right after sending can be lost, " +
			"and a virtual address that is dialled at several ports can refuse connections",
		Cure: `see "What the host needs" in docs/reference/mesh.md`,
	}
	if errors.Is(err, errNoStamp) {
		f.Cure = "systemctl reload-or-restart consul-mesh; if that does not help, " + f.Cure
	}
	return f
}

// trustsStamps reports whether the self-test of SYN stamps (testStamps) has ever passed. It retries a failed test at most once a
// second.
func (k *Kernel) trustsStamps() bool {
	if k.trusted.Load() {
		return true
	}
	k.testing.Lock()
	defer k.testing.Unlock()
	if !k.trusted.Load() && time.Since(k.failed) > time.Second && k.testStamps() != nil {
		k.failed = time.Now()
	}
	return k.trusted.Load()
}

// testStamps checks that SYN stamps work: it opens a loopback connection to itself and compares the stamp with the owner that
// sock_diag reports. The two differ if this process runs in a separate user namespace, or if nft uses another byte order.
func (k *Kernel) testStamps() error {
	const timeout = 2 * time.Second
	var plain net.ListenConfig
	plain.SetMultipathTCP(false) // an MPTCP listener cannot save SYNs
	l, err := plain.Listen(context.Background(), "tcp4", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer l.Close()
	if err := saveSYNs(l); err != nil {
		return err
	}
	out, err := net.DialTimeout("tcp4", l.Addr().String(), timeout)
	if err != nil {
		return err
	}
	defer out.Close()
	_ = l.(*net.TCPListener).SetDeadline(time.Now().Add(timeout))
	in, err := l.Accept()
	if err != nil {
		return err
	}
	defer in.Close()
	var got stamp
	_ = control(in, func(fd int) error { got = savedStamp(fd); return nil })
	uid, cgroup, err := k.lookUp(addrPort(in.RemoteAddr()), addrPort(in.LocalAddr()))
	switch {
	case err != nil:
		return err
	case got == stamp{}:
		return errNoStamp
	case got != stamp{userHash(uid), cgroupHash(cgroup)}:
		return errors.New("the rules of consul-mesh specify users or cgroups that differ from those the proxy sees")
	}
	k.trusted.Store(true)
	return k.announce()
}

// announce tells the nftables rules whether the proxy reads SYN stamps, by setting the IP TTL of the listener for virtual
// addresses.
func (k *Kernel) announce() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.redirect == nil {
		return nil
	}
	ttl := -1 // the default
	if k.trusted.Load() {
		ttl = readsStamps
	}
	err := control(k.redirect, func(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TTL, ttl) })
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

func saveSYNs(l net.Listener) error {
	return control(l, func(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_SAVE_SYN, 1) })
}

// Prepare sets up a listener whose connections will be passed to Of. redirected is true for the listener for virtual addresses. If
// Prepare fails, Of identifies only callers that are still connected.
func (k *Kernel) Prepare(l net.Listener, redirected bool) error {
	_ = k.cgroups.watch() // CheckCgroups reports a failure
	if l.Addr().Network() != "tcp" {
		return nil
	}
	if err := saveSYNs(l); err != nil || !redirected {
		return err
	}
	k.mu.Lock()
	k.redirect = l
	k.mu.Unlock()
	_ = k.testStamps() // failure is fine: the nftables rules may be loaded later
	return k.announce()
}

func addrPort(a net.Addr) netip.AddrPort {
	at := a.(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
}
