package configs

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"consul.internal/internal/hclconf"
)

// watchInterval is how often the files are polled. Each poll costs a few system calls.
const watchInterval = time.Second

// WatchFiles polls the given files and directories and sends on out after a change. Because
// editors write in several steps, it waits until the files have been stable for one interval.
func WatchFiles(ctx context.Context, paths []string, out chan<- struct{}) {
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	told := fileStates(paths)
	last := told
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		now := fileStates(paths)
		if !slices.EqualFunc(now, told, fileState.same) && slices.EqualFunc(now, last, fileState.same) {
			told = now
			select {
			case out <- struct{}{}:
			case <-ctx.Done():
				return
			}
		}
		last = now
	}
}

// fileState is a path, and the file that it leads to.
type fileState struct {
	path string
	info fs.FileInfo
}

// same reports whether both states show the same content. Size and modification time are not enough, because Nix and other
// reproducible builds give all files the same time.
func (s fileState) same(o fileState) bool {
	return s.path == o.path && os.SameFile(s.info, o.info) && s.info.Size() == o.info.Size() &&
		s.info.ModTime().Equal(o.info.ModTime()) && changeTime(s.info) == changeTime(o.info)
}

// fileStates returns the states of the given files, and of the files in the given directories.
func fileStates(paths []string) (seen []fileState) {
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			continue // omitting a removed file changes the list
		}
		if !info.IsDir() {
			seen = append(seen, fileState{path, info})
			continue
		}
		entries, err := os.ReadDir(path)
		if err != nil {
			continue
		}
		for _, e := range entries {
			full := filepath.Join(path, e.Name())
			if info, err := os.Stat(full); err == nil && !info.IsDir() && hclconf.Byproduct(full) == "" { // follows symlinks
				seen = append(seen, fileState{full, info})
			}
		}
	}
	return seen
}
