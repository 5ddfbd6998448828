//go:build !portable

package agentunit

import (
	"errors"
	"os"
	"runtime"
	"sync"

	"golang.org/x/sys/unix"
)

// act calls try with u's file permissions. It does nothing unless the caller is root and u is not root.
func (u *User) act(try func()) {
	if u.UID == 0 || os.Geteuid() != 0 {
		return
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		// Let the kernel decide, because file modes do not reflect ACLs. These calls affect only this thread, which stays
		// locked and therefore exits with the goroutine. They fail in a container that lacks the necessary capabilities.
		runtime.LockOSThread()
		if errors.Join(unix.Setgroups(u.Groups), unix.Setfsgid(u.GID), unix.Setfsuid(u.UID)) == nil {
			try()
		}
	})
	wg.Wait()
}
