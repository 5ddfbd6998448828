package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"strconv"
	"syscall"

	"consul.internal/internal/fault"
)

// Socket is a Unix socket to listen on, with its owner and mode.
type Socket struct {
	Path  string
	User  string // name or numeric ID; "" means the process's user
	Group string
	Mode  string // octal permissions; if empty, the umask applies
}

// listen creates the socket, replacing any stale socket left behind by a dead process.
func (k *Socket) listen(ctx context.Context) (net.Listener, error) {
	if err := k.clear(); err != nil {
		return nil, err
	}
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "unix", k.Path)
	if err != nil {
		return nil, err
	}
	if err := k.own(); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// clear removes a socket that no process listens on. It fails if anything else is at the
// path.
func (k *Socket) clear() error {
	info, err := os.Lstat(k.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if info.Mode()&fs.ModeSocket == 0 {
		return fmt.Errorf(
			"cannot create the socket %s: a file that is not a socket exists there; remove it, or choose another path", k.Path)
	}
	c, err := net.Dial("unix", k.Path)
	if err == nil {
		return errors.Join(fmt.Errorf("%s: %w", k.Path, syscall.EADDRINUSE), c.Close())
	}
	if !errors.Is(err, syscall.ECONNREFUSED) { // such as EAGAIN, if the listener's queue is full
		return fmt.Errorf("cannot create the socket %s: it exists and may be in use: %w", k.Path, err)
	}
	return os.Remove(k.Path)
}

func (k *Socket) own() error {
	if k.Mode != "" {
		mode, err := strconv.ParseUint(k.Mode, 8, 32)
		if err != nil {
			return fault.Mistake(fault.InKey("unix_sockets.mode", "unix_sockets.mode %q is not an octal mode such as 0660", k.Mode))
		}
		if err := os.Chmod(k.Path, fs.FileMode(mode)&fs.ModePerm); err != nil {
			return err
		}
	}
	uid, gid := -1, -1 // -1 tells Chown to leave the ID unchanged
	if k.User != "" {
		u, err := user.Lookup(k.User)
		if err != nil {
			u, err = user.LookupId(k.User)
		}
		if err != nil {
			return fault.Mistake(fault.InKey("unix_sockets.user", "unix_sockets.user: %w", err))
		}
		if uid, err = strconv.Atoi(u.Uid); err != nil {
			return err
		}
	}
	if k.Group != "" {
		g, err := user.LookupGroup(k.Group)
		if err != nil {
			g, err = user.LookupGroupId(k.Group)
		}
		if err != nil {
			return fault.Mistake(fault.InKey("unix_sockets.group", "unix_sockets.group: %w", err))
		}
		if gid, err = strconv.Atoi(g.Gid); err != nil {
			return err
		}
	}
	if uid == -1 && gid == -1 { // the packaged unit forbids chown, even if it changes nothing
		return nil
	}
	return os.Chown(k.Path, uid, gid)
}
