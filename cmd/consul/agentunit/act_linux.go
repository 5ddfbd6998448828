//go:build !portable

package agentunit

import (
	"errors"
	"os"
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

// act calls try with the rights of u to files. It does nothing unless the caller is root and u is not.
func (u *User) act(try func()) {
	if u.UID == 0 || os.Geteuid() != 0 {
		return
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		// The kernel decides, because modes say nothing of ACLs. These calls change only this thread, which ends with the
		// goroutine because it stays locked. They fail in a container without these capabilities.
		runtime.LockOSThread()
		if errors.Join(unix.Setgroups(u.Groups), unix.Setfsgid(u.GID), unix.Setfsuid(u.UID)) == nil {
			try()
		}
	})
	wg.Wait()
}
