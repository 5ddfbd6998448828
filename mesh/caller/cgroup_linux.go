package caller

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// cgroups caches cgroup paths by ID, which is the inode number of the cgroup's directory.
// The kernel neither reuses an ID nor renames a cgroup.
type cgroups struct {
	mu    sync.Mutex
	paths map[uint64]string // "" for an ID that the last scan did not find
	none  bool              // the machine has no cgroup2 hierarchy
}

// path returns the path of the cgroup with the given ID, or "" on machines without cgroup2.
// ok is false if the cgroup is not found in the hierarchy.
func (c *cgroups) path(id uint64) (_ string, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id == 0 || c.none {
		return "", true
	}
	if _, known := c.paths[id]; !known {
		c.paths = map[uint64]string{id: ""}
		c.none = !c.scan("/sys/fs/cgroup") && !c.scan("/sys/fs/cgroup/unified")
	}
	return c.paths[id], c.none || c.paths[id] != ""
}

// scan adds all cgroups below root. It reports whether root is a cgroup2 hierarchy.
func (c *cgroups) scan(root string) bool {
	var mount unix.Statfs_t
	if unix.Statfs(root, &mount) != nil || mount.Type != unix.CGROUP2_SUPER_MAGIC {
		return false
	}
	_ = fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err == nil && d.IsDir() && unix.Stat(path.Join(root, name), &st) == nil {
			c.paths[st.Ino] = path.Join("/", name)
		}
		return nil // ignore errors: cgroups can disappear during the walk
	})
	return true
}

// cgroupOfProcess returns a process's cgroup, or "" if the process has exited or is hidden. If
// the PID now belongs to a different user, it is assumed to have been reused.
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
