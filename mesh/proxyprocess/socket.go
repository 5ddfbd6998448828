package proxyprocess

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"consul.internal/internal/fault"
)

// listenPrivate listens on a Unix socket that only its owner and root can connect to. The owner is the current user or, when
// running as root, the owner of the directory. A stale socket at path is replaced. Closing the listener does not remove the file.
func listenPrivate(path string) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() != os.ModeSocket {
		return nil, fmt.Errorf("%s exists and is no socket; choose another path", path)
	}
	if c, err := net.Dial("unix", path); err == nil {
		_ = c.Close()
		return nil, fmt.Errorf("another process listens on %s; give each agent a socket of its own", path)
	}
	// Create the socket in a private directory, so that nobody can connect before its mode is set.
	dir, err := os.MkdirTemp(filepath.Dir(path), "")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	hidden := filepath.Join(dir, "s")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: hidden})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	if err := publish(filepath.Dir(path), filepath.Join(filepath.Base(dir), "s"), filepath.Base(path)); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// publish sets the mode and owner of a socket file in dir, and renames the file from hidden to name. It uses os.Root, so that dir's
// owner cannot redirect these operations outside dir with a symlink.
func publish(dir, hidden, name string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	info, err := root.Stat(".")
	if err == nil {
		err = root.Chmod(hidden, 0o600)
	}
	if err == nil && os.Geteuid() == 0 {
		err = root.Lchown(hidden, int(info.Sys().(*syscall.Stat_t).Uid), -1)
	}
	if err != nil {
		return err
	}
	return root.Rename(hidden, name)
}

// checkDirectory returns an error if path's directory is world-writable. Any user could then create the socket and pose as the
// agent or the old proxy.
func checkDirectory(path string) error {
	if info, err := os.Stat(filepath.Dir(path)); err == nil && info.Mode()&0o002 != 0 {
		return fault.Mistake(fmt.Errorf(
			"every user can write to %s, and could take the place of the socket %s; choose another directory",
			filepath.Dir(path), filepath.Base(path)))
	}
	return nil
}

// Validate returns an error if either socket is in a world-writable directory.
func (c Config) Validate() error {
	return errors.Join(checkDirectory(c.Agent), checkDirectory(c.Handover))
}

// sendFile passes the descriptor of file to the peer.
func sendFile(c *net.UnixConn, file syscall.Conn) error {
	raw, err := file.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { _, _, err = c.WriteMsgUnix([]byte{0}, syscall.UnixRights(int(fd)), nil) })
	return errors.Join(closed, err)
}

// receiveListener returns the listener that the peer has passed with sendFile.
func receiveListener(c *net.UnixConn) (net.Listener, error) {
	control := make([]byte, syscall.CmsgSpace(4))
	_, n, _, _, err := c.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil, err
	}
	var fds []int
	if parts, _ := syscall.ParseSocketControlMessage(control[:n]); len(parts) > 0 {
		fds, _ = syscall.ParseUnixRights(&parts[0])
	}
	if len(fds) == 0 {
		return nil, errors.New("a listening socket was not received; raise LimitNOFILE")
	}
	file := os.NewFile(uintptr(fds[0]), "listener")
	defer file.Close()
	return net.FileListener(file)
}
