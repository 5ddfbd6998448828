package configs

import (
	"os"
	"path/filepath"
	"time"

	"consul.internal/store/archiver"
)

type snapshotsFile struct {
	Interval *time.Duration `hcl:"interval" doc:"time between two backups; at least 1s, and 0s turns them off"`
	Retain   *int           `hcl:"retain" doc:"number of newest archives to keep, beside one for each of the last seven days"`
	Path     *string        `hcl:"path" doc:"directory for the archives; default is data_dir with -snapshots appended"`
	Command  []string       `hcl:"command" merge:"replace" doc:"program and arguments that copy each archive elsewhere; the file replaces an argument {}, or is appended"`
}

// snapshotsSuffix is appended to data_dir to form the default snapshots.path.
const snapshotsSuffix = "-snapshots"

// snapshots resolves the snapshots block. Backups contain secrets and are stored outside the data directory, so they are opt-in:
// either the block or the default backup directory must exist.
//
// The systemd units and the container image opt in by creating the directory. They cannot ship a configuration key instead, because
// a user's own file could replace the key, and an earlier release would reject it.
func (r *resolver) snapshots(s *Settings) archiver.Config {
	f := r.f.Snapshots
	c := archiver.Config{Interval: value(f.Interval), Retain: value(f.Retain), Path: value(f.Path), Args: f.Command}
	key := r.first("snapshots", "snapshots.interval", "snapshots.retain", "snapshots.path", "snapshots.command")
	_, asked := r.where[key]
	if c.Interval != 0 && c.Interval < time.Second {
		r.errorf("snapshots.interval", "snapshots.interval cannot be %s: use at least 1s, or 0s to turn backups off", c.Interval)
	}
	if c.Retain < 1 {
		r.errorf("snapshots.retain", `snapshots.retain cannot be %d: keep at least 1, or turn backups off with interval = "0s"`, c.Retain)
	}
	if len(c.Args) > 0 && c.Args[0] == "" {
		r.errorf("snapshots.command", "snapshots.command must begin with a program")
	}
	if !s.Server.Enabled {
		if asked && c.Interval != 0 {
			r.warnf(key, "snapshots has no effect: only servers make backups")
		}
		return archiver.Config{}
	}
	data := absolute(s.Raft.DataDir)
	if c.Path = absolute(c.Path); c.Path == "" && data != "" {
		c.Path = data + snapshotsSuffix
	}
	info, err := os.Stat(c.Path)
	switch {
	case !asked && (err != nil || !info.IsDir()), c.Interval == 0:
		c.Interval = 0
	case c.Path == "" && r.dev:
		r.errorf(key, "snapshots needs a path in dev mode, which has no data directory")
	case err == nil && !info.IsDir():
		r.errorf(r.first("snapshots.path", key), "snapshots.path %q is not a directory", c.Path)
	case data != "" && within(data, c.Path):
		r.warnf("snapshots.path", "snapshots.path is inside data_dir, so emptying that directory deletes the backups: use %s",
			data+snapshotsSuffix)
	}
	return c
}

// absolute is like filepath.Abs, but returns path unchanged if it is empty or cannot be resolved.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil && path != "" {
		return abs
	}
	return path
}

func within(dir, path string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}
