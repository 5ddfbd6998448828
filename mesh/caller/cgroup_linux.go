//go:build !portable

package caller

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// maxEnded is the number of removed cgroups that are remembered.
const maxEnded = 4096

// cgroups maps the hash of a cgroup's ID to the cgroup's path. The ID is the inode number of the cgroup's directory. The kernel
// never reuses an ID or renames a cgroup.
//
// A systemd unit can exit before the proxy accepts its connection. New cgroups are therefore detected by inotify, and removed
// cgroups are remembered for a while.
type cgroups struct {
	wg sync.WaitGroup

	mu      sync.Mutex
	root    string            // mount point of the hierarchy; "" if there is none
	paths   map[uint64]string // by hash; "" if two cgroups have that hash
	live    map[string]cgroup // by path
	ended   []uint64          // hashes of removed cgroups, oldest first
	missing uint64            // the unknown hash that caused the last scan; prevents repeated scans
	events  *os.File          // nil while not watching
	inotify int               // the descriptor of events
	watched map[int]string    // paths by watch descriptor
}

type cgroup struct {
	hash  uint64
	watch int // -1 if it is not watched
}

// mountPoint returns where the cgroup2 hierarchy is mounted, or "".
func mountPoint() string {
	for _, root := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		var mount unix.Statfs_t
		if unix.Statfs(root, &mount) == nil && mount.Type == unix.CGROUP2_SUPER_MAGIC {
			return root
		}
	}
	return ""
}

// path returns the path of the cgroup with the given hash, or "" on machines without cgroup2.
// ok is false if the cgroup is not found in the hierarchy.
func (c *cgroups) path(hash uint64) (_ string, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.paths[hash]; !known && (hash != c.missing || c.root == "") {
		c.missing = hash
		c.scanAll()
	}
	return c.paths[hash], c.root == "" || c.paths[hash] != ""
}

// scanAll reads the whole hierarchy. c.mu must be held.
func (c *cgroups) scanAll() {
	if c.root = mountPoint(); c.root == "" {
		return
	}
	if c.paths == nil {
		c.paths, c.live, c.watched = map[uint64]string{}, map[string]cgroup{}, map[int]string{}
	}
	found := c.scan("/")
	for name := range c.live {
		if !found[name] {
			c.end(name)
		}
	}
}

// scan adds the cgroup top and its descendants, and returns their paths.
func (c *cgroups) scan(top string) map[string]bool {
	found := map[string]bool{}
	_ = fs.WalkDir(os.DirFS(c.root+top), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			name = path.Join(top, name)
			found[name] = c.add(name)
		}
		return nil // ignore errors: cgroups can disappear during the walk
	})
	return found
}

// add records and watches one cgroup, and reports whether it exists.
func (c *cgroups) add(name string) bool {
	var st unix.Stat_t
	if unix.Stat(c.root+name, &st) != nil {
		return false
	}
	g := cgroup{cgroupHash(st.Ino), -1}
	if old := c.live[name]; old.hash == g.hash {
		g = old
	} else {
		c.end(name)
	}
	if other, taken := c.paths[g.hash]; taken && other != name {
		c.paths[g.hash] = ""
	} else {
		c.paths[g.hash] = name
	}
	if c.events != nil && g.watch < 0 {
		if watch, err := unix.InotifyAddWatch(c.inotify, c.root+name, unix.IN_CREATE|unix.IN_DELETE); err == nil {
			g.watch, c.watched[watch] = watch, name
		}
	}
	c.live[name] = g
	return true
}

// end records that a cgroup was removed, if it is known.
func (c *cgroups) end(name string) {
	g, known := c.live[name]
	if !known {
		return
	}
	delete(c.live, name)
	delete(c.watched, g.watch)
	if g.watch >= 0 && c.events != nil {
		_, _ = unix.InotifyRmWatch(c.inotify, uint32(g.watch)) // some kernels keep the watch of a removed cgroup
	}
	if c.ended = append(c.ended, g.hash); len(c.ended) > maxEnded {
		delete(c.paths, c.ended[0])
		c.ended = c.ended[1:]
	}
}

// watch tracks cgroup creation and removal with inotify until close is called. It does nothing if the watch is already running.
func (c *cgroups) watch() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.events != nil {
		return nil
	}
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return err
	}
	events := os.NewFile(uintptr(fd), "inotify")
	c.events, c.inotify = events, fd
	c.scanAll()
	c.wg.Go(func() {
		batch := make([]byte, 4096)
		for n, err := events.Read(batch); err == nil; n, err = events.Read(batch) {
			c.apply(batch[:n])
		}
	})
	return nil
}

// apply handles a batch of inotify events.
func (c *cgroups) apply(batch []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(batch) > 0 {
		parent, watched := c.watched[int(int32(binary.NativeEndian.Uint32(batch)))]
		mask, size := binary.NativeEndian.Uint32(batch[4:]), unix.SizeofInotifyEvent+binary.NativeEndian.Uint32(batch[12:])
		name := path.Join(parent, string(bytes.TrimRight(batch[unix.SizeofInotifyEvent:size], "\x00")))
		batch = batch[size:]
		switch {
		case mask&unix.IN_Q_OVERFLOW != 0:
			c.scanAll()
		case watched && mask&unix.IN_ISDIR != 0 && !c.scan(name)[name]: // a removed cgroup may exist again by now
			c.end(name)
		}
	}
}

func (c *cgroups) close() {
	c.mu.Lock()
	events := c.events
	c.events = nil
	c.mu.Unlock()
	if events != nil {
		_ = events.Close()
	}
	c.wg.Wait()
}

// cgroupOfProcess returns a process's cgroup, or "" if the process has exited or is hidden. It also returns "" if the PID now
// belongs to a different user, which suggests that the PID was reused.
func cgroupOfProcess(cred *unix.Ucred) string {
	dir := fmt.Sprint("/proc/", cred.Pid)
	text, err := os.ReadFile(dir + "/cgroup")
	var st unix.Stat_t
	if err != nil || unix.Stat(dir, &st) != nil || st.Uid != cred.Uid {
		return ""
	}
	_, cgroup, _ := strings.Cut("\n"+string(text), "\n0::")
	return strings.TrimSuffix(cgroup, "\n")
}
