package archiver

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"consul.internal/internal/durable"
	"consul.internal/model/backup"
)

const (
	// baseReserve is the fixed part of the disk space that backups leave free for raft. The current size of the data directory is
	// added to it.
	baseReserve = 512 << 20
	// writeSize is the number of bytes that are written between two checks of the free space.
	writeSize = 1 << 20
)

// save writes an archive to a temporary file, verifies it, and then renames it.
func (a *Archiver) save(ctx context.Context) (backup.Archive, error) {
	f := backup.Archive{Time: time.Now().UTC().Truncate(time.Second), Cluster: a.cluster()}
	prefix := a.namePrefix(f.Cluster)
	f.File = filepath.Join(a.cfg.Path, prefix+f.Time.Format(timeLayout)+".snap")
	tmp := filepath.Join(a.cfg.Path, "."+prefix+"unverified") // a fixed name, so that crashes leave at most one such file
	err := durable.MkdirAll(a.cfg.Path)
	if err == nil {
		err = a.write(ctx, tmp)
	}
	if err == nil {
		if f.Index, err = verify(ctx, tmp, f.Cluster); err != nil {
			err = fmt.Errorf("the new archive in %s failed its verification: %w", a.cfg.Path, err)
		}
	}
	if err == nil {
		err = durable.Rename(tmp, f.File)
	}
	if err != nil {
		_ = os.Remove(tmp) // tmp may not exist, and the next backup removes any leftover
	}
	return f, a.explain(err)
}

func (a *Archiver) write(ctx context.Context, path string) error {
	if err := durable.Remove(path); err != nil {
		return err
	}
	used := sizeOf(a.deps.DataDir)
	reserve := baseReserve + used
	if err := cmp.Or(a.checkRoom(reserve, 0), a.checkRaftRoom(used)); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, durable.FileMode)
	if err != nil {
		return err
	}
	out := bufio.NewWriterSize(writerFunc(func(p []byte) (int, error) {
		if err := errors.Join(ctx.Err(), a.checkRoom(reserve, int64(len(p)))); err != nil {
			return 0, err
		}
		return file.Write(p)
	}), writeSize)
	err = a.deps.Store.Save(ctx, func(uint64) (io.Writer, error) { return out, nil })
	if err == nil {
		err = out.Flush()
	}
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// checkRoom returns an error if writing n more bytes could leave raft with less than reserve bytes free. The check passes if either
// the backup directory or the data directory has enough room. If they share a disk, both have the same free space. If they do not,
// the backup takes no space from raft.
//
// The alternative, detecting a shared disk by its device number, fails on ZFS and btrfs, whose datasets have different numbers but
// share their space.
func (a *Archiver) checkRoom(reserve, n int64) error {
	if a.deps.DataDir == "" {
		return nil
	}
	var free int64
	for _, dir := range []string{a.cfg.Path, a.deps.DataDir} {
		var err error
		if free, err = a.free(dir); err != nil {
			return fmt.Errorf("could not read the free space of %s: %w", dir, err)
		}
		if free-n >= reserve {
			return nil
		}
	}
	return fmt.Errorf("the disk of %s has %d MiB of free space, and backups leave %d MiB to raft: "+
		"free up space, or set snapshots.path to another disk", a.deps.DataDir, free>>20, reserve>>20)
}

// checkRaftRoom returns an error unless the data directory has room to double in size. Store.Save makes raft write a snapshot to
// the data directory, even if the archive goes to another disk.
func (a *Archiver) checkRaftRoom(used int64) error {
	free, err := a.free(a.deps.DataDir)
	if err != nil || free >= used { // an error means that there is no data directory
		return nil
	}
	return fmt.Errorf("the disk of %s has %d MiB of free space, and raft may need %d MiB for the snapshot: free space there",
		a.deps.DataDir, free>>20, used>>20)
}

func freeSpace(dir string) (int64, error) {
	var s syscall.Statfs_t
	err := syscall.Statfs(dir, &s)
	return int64(s.Bavail) * int64(s.Bsize), err
}

// sizeOf returns the size of the readable files below dir.
func sizeOf(dir string) (size int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error { // the callback never returns an error
		if err != nil {
			return nil // raft deletes files during the walk
		}
		if info, err := d.Info(); err == nil {
			size += info.Size()
		}
		return nil
	})
	return size
}

// explain adds the remedy to an error of the file system.
func (a *Archiver) explain(err error) error {
	switch {
	case durable.IsFull(err):
		return fmt.Errorf("the disk of %s is full: free space, or set snapshots.path to another disk: %w", a.cfg.Path, err)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%s is read-only: under systemd, add it to ReadWritePaths= with systemctl edit: %w", a.cfg.Path, err)
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.ENOTDIR):
		return fmt.Errorf("%s must be a directory that user ID %d can write: create it with that owner, or change snapshots.path: %w",
			a.cfg.Path, os.Geteuid(), err)
	}
	return err
}
