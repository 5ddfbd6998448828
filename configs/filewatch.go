package configs

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// watchInterval is how often the files are polled. Each poll costs a few system calls.
const watchInterval = time.Second

// WatchFiles polls the given files and directories and sends on out after a change. Because
// editors write in several steps, it waits until the files have been stable for one interval.
func WatchFiles(ctx context.Context, paths []string, out chan<- struct{}) {
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	told, last := fileStates(paths), ""
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		now := fileStates(paths)
		if now != told && now == last {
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

// fileStates returns a fingerprint of the files' names, sizes and modification times.
func fileStates(paths []string) string {
	var seen []byte
	add := func(path string, info fs.FileInfo) {
		seen = append(seen, path...)
		seen = info.ModTime().AppendFormat(append(seen, 0), time.RFC3339Nano)
		seen = append(seen, byte(info.Size()), byte(info.Size()>>8), byte(info.Size()>>16), 0)
	}
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			continue // omitting a removed file changes the fingerprint
		}
		if !info.IsDir() {
			add(path, info)
			continue
		}
		entries, err := os.ReadDir(path)
		if err != nil {
			continue
		}
		for _, e := range entries {
			full := filepath.Join(path, e.Name())
			if info, err := os.Stat(full); err == nil && !info.IsDir() { // follows symlinks
				add(full, info)
			}
		}
	}
	return string(seen)
}
