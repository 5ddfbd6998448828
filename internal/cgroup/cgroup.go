// Package cgroup reads the limits of this process.
package cgroup

import (
	"io/fs"
	"iter"
	"path"
	"slices"
	"strings"
)

// Group is the folder of one cgroup.
type Group struct {
	Unified bool // version 2
	root    fs.FS
	dir     string
}

// Read returns the text of one of the group's files, or "" if it is missing.
func (g Group) Read(name string) string {
	text, _ := fs.ReadFile(g.root, path.Join(g.dir, name)) // a missing file sets no limit
	return strings.TrimSpace(string(text))
}

// Of returns the process's cgroups for a controller, and all those above them. It reads both versions of cgroups at their usual
// mount points below root. A container may see only its own cgroup there, at the top.
func Of(root fs.FS, controller string) iter.Seq[Group] {
	return func(yield func(Group) bool) {
		for line := range strings.Lines(Group{root: root, dir: "proc/self"}.Read("cgroup")) {
			fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
			if len(fields) < 3 {
				continue
			}
			unified, mount := fields[1] == "", "sys/fs/cgroup"
			if !unified {
				if !slices.Contains(strings.Split(fields[1], ","), controller) {
					continue
				}
				mount = path.Join(mount, controller)
			}
			for group := path.Clean("/" + fields[2]); ; group = path.Dir(group) {
				if !yield(Group{unified, root, path.Join(mount, group)}) {
					return
				}
				if group == "/" {
					break
				}
			}
		}
	}
}
