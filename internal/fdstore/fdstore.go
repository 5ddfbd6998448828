// Package fdstore keeps sockets open over a restart, in systemd's file descriptor store (see sd_notify(3)).
package fdstore

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// Store holds a copy of each socket that systemd keeps, so that a component that is rebuilt within the process can also find the sockets.
// A nil Store keeps nothing. A Store is not safe for concurrent use.
type Store struct {
	manager string
	// The copies are plain descriptors, because an os.File would wake the runtime's poller for each packet.
	fds map[string]int
}

// New takes over the files that systemd has passed, and closes the originals. manager is the value of NOTIFY_SOCKET.
func New(manager string, passed []*os.File) (_ *Store, err error) {
	s := &Store{manager: manager, fds: map[string]int{}}
	for _, f := range passed {
		err = errors.Join(err, s.add(f.Name(), f), f.Close())
	}
	return s, err
}

func (s *Store) add(name string, c syscall.Conn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var copied int
	closed := raw.Control(func(fd uintptr) { copied, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	if err = errors.Join(closed, err); err != nil {
		return fmt.Errorf("could not keep the socket %s: %w", name, err)
	}
	s.fds[name] = copied
	return nil
}

// Get returns a copy of a stored socket, which the caller must close. It returns nil if there is none.
func (s *Store) Get(name string) (*os.File, error) {
	if s == nil {
		return nil, nil
	}
	fd, ok := s.fds[name]
	if !ok {
		return nil, nil
	}
	fd, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("could not use the stored socket %s: %w", name, err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

// Put stores a socket under a new name, which must not contain a colon.
func (s *Store) Put(name string, c syscall.Conn) error {
	if s == nil {
		return nil
	}
	if err := s.add(name, c); err != nil {
		return err
	}
	return s.send("FDSTORE=1\nFDPOLL=0\nFDNAME="+name, unix.UnixRights(s.fds[name]))
}

// Retain closes all sockets but the named ones. systemd closes its copies a moment later.
func (s *Store) Retain(names ...string) (removed bool, err error) {
	if s == nil {
		return false, nil
	}
	for name, fd := range s.fds {
		if !slices.Contains(names, name) {
			delete(s.fds, name)
			removed, err = true, errors.Join(err, unix.Close(fd), s.send("FDSTOREREMOVE=1\nFDNAME="+name, nil))
		}
	}
	return removed, err
}

func (s *Store) send(state string, rights []byte) error {
	syscall.ForkLock.RLock() // keeps the socket from a child process
	defer syscall.ForkLock.RUnlock()
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM, 0)
	if err == nil {
		err = errors.Join(unix.Sendmsg(fd, []byte(state), rights, &unix.SockaddrUnix{Name: s.manager}, 0), unix.Close(fd))
	}
	if err != nil {
		return fmt.Errorf("could not reach systemd's descriptor store at %s: %w", s.manager, err)
	}
	return nil
}
