//go:build linux

package rig

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

// Rig is a set of hosts and the network between them.
type Rig struct {
	cfg  Config
	log  *zap.Logger
	net  *Net
	home int // this process's own network namespace

	tasks sync.WaitGroup // goroutines that run the switch or wait for processes

	names sync.Mutex // serializes writes to the hosts file

	mu    sync.Mutex
	dir   string
	lock  *os.File
	hosts []*Host
	next  netip.Addr
	open  bool
}

// New validates cfg and returns a Rig. Call Open before using it.
func New(cfg Config, log *zap.Logger) (*Rig, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return &Rig{cfg: cfg, log: log, next: cfg.Base, home: -1, net: newNet(cfg.Seed)}, nil
}

// Open cleans up after dead rigs and creates r's directory.
func (r *Rig) Open(ctx context.Context) error {
	if err := Available(); err != nil {
		return err
	}
	if err := sweep(ctx, r.cfg.Dir, r.log); err != nil {
		return err
	}
	home, err := openNamespace()
	if err != nil {
		return err
	}
	dir, lock, err := claim(r.cfg.Dir)
	if err != nil {
		return errors.Join(err, closeFD(home))
	}
	r.mu.Lock()
	r.home, r.dir, r.lock, r.open = home, dir, lock, true
	r.mu.Unlock()
	if err := r.furnish(); err != nil {
		return errors.Join(err, r.Close())
	}
	return nil
}

// furnish makes r.dir a shared mount and writes its resolv.conf and hosts files.
func (r *Rig) furnish() error {
	if err := shareMounts(r.dir); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(filepath.Join(r.dir, "resolv.conf"), []byte(resolvConf), 0o644), r.writeNames())
}

// shareMounts makes mounts and unmounts under dir propagate to the processes' mount namespaces.
// Otherwise a stale copy of a mount would keep its disk busy.
func shareMounts(dir string) error {
	if err := unix.Mount(dir, dir, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("rig: bind %s: %w", dir, err)
	}
	if err := unix.Mount("", dir, "", unix.MS_SHARED, ""); err != nil {
		return fmt.Errorf("rig: share the mounts below %s: %w", dir, err)
	}
	return nil
}

// resolvConf is the processes' /etc/resolv.conf: queries for unknown names are refused
// at once.
const resolvConf = "nameserver 127.0.0.1\noptions timeout:1 attempts:1\n"

// writeNames updates the processes' /etc/hosts. It writes in place because the file is
// bind-mounted, and in a single call because processes may be reading it.
func (r *Rig) writeNames() error {
	r.names.Lock()
	defer r.names.Unlock()
	f, err := os.OpenFile(filepath.Join(r.dir, "hosts"), os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	text := []byte("127.0.0.1 localhost\n::1 localhost\n" + r.net.names())
	if _, err := f.WriteAt(text, 0); err != nil {
		return err
	}
	return f.Truncate(int64(len(text)))
}

// Close clears all faults, kills all processes, and unmounts the disks.
func (r *Rig) Close() error {
	r.mu.Lock()
	if !r.open {
		r.mu.Unlock()
		return nil
	}
	r.open = false
	hosts := r.hosts
	r.mu.Unlock()
	var errs []error
	for _, h := range hosts {
		errs = append(errs, h.close())
	}
	r.tasks.Wait()
	errs = append(errs, closeFD(r.home))
	mounts, err := mountsBelow(r.dir)
	errs = append(errs, err)
	for _, m := range mounts {
		errs = append(errs, detach(m))
	}
	// Never delete through a mount that could not be removed.
	if !r.cfg.Keep && errors.Join(errs...) == nil {
		errs = append(errs, os.RemoveAll(r.dir), os.Remove(r.lock.Name()))
	}
	errs = append(errs, r.lock.Close())
	return errors.Join(errs...)
}

// Dir returns the rig's directory, which Close removes unless Config.Keep is set.
func (r *Rig) Dir() string { return r.dir }

// Net returns the network that connects the hosts.
func (r *Rig) Net() *Net { return r.net }

// Host creates a host with the next free address.
func (r *Rig) Host(name string) (*Host, error) {
	r.mu.Lock()
	for r.next = r.next.Next(); r.net.taken(r.next); {
		r.next = r.next.Next()
	}
	addr := r.next
	r.mu.Unlock()
	return r.HostAt(name, addr.String())
}

// HostAt creates a host with the given address, which must be in 10.0.0.0/8.
func (r *Rig) HostAt(name, ip string) (*Host, error) {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.open {
		return nil, errors.New("rig: not open")
	}
	if name == "" || name != filepath.Base(name) {
		return nil, fmt.Errorf("rig: host name %q is no file name", name)
	}
	for _, h := range r.hosts {
		if h.name == name {
			return nil, fmt.Errorf("rig: there is a host %q already", name)
		}
	}
	h, err := r.newHost(name, addr)
	if err != nil {
		return nil, fmt.Errorf("rig: host %s: %w", name, err)
	}
	r.hosts = append(r.hosts, h)
	return h, r.writeNames()
}

// Hosts returns all hosts in the order of their creation.
func (r *Rig) Hosts() []*Host {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]*Host(nil), r.hosts...)
}

// PowerCut simulates a simultaneous power failure on the given hosts: processes are killed and
// unsynced data is lost. The disks are then remounted, but no process is restarted.
func (r *Rig) PowerCut(hosts ...*Host) error {
	var errs []error
	for _, h := range hosts {
		errs = append(errs, h.freezeProcesses())
	}
	for _, h := range hosts {
		errs = append(errs, h.shutdownDisks())
	}
	for _, h := range hosts {
		errs = append(errs, h.killAll())
	}
	for _, h := range hosts {
		errs = append(errs, h.remountDisks())
	}
	return errors.Join(errs...)
}
