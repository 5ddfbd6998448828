// Package rotate writes log files that are rotated by age and size. The active file keeps
// its name; rotated files get a timestamp added to their names.
package rotate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Config sets a File's path and rotation policy.
type Config struct {
	Path     string
	Mode     fs.FileMode   // defaults to 0600, since logs may identify token owners
	MaxAge   time.Duration // 0 disables rotation by age
	MaxBytes int64         // 0 disables rotation by size
	Keep     int           // number of rotated files to keep; 0 keeps all, negative keeps none
}

// File is a log file that rotates itself. If another program moves or deletes the file, the next write opens its path again. A File
// is safe for concurrent use.
type File struct {
	cfg Config

	mu      sync.Mutex
	f       *os.File
	opened  fs.FileInfo // identifies f
	size    int64
	started time.Time
	closed  bool
}

// Open opens or creates the current file. Its directory must exist, so that a mistyped
// path is an error.
func Open(cfg Config) (*File, error) {
	if cfg.Mode == 0 {
		cfg.Mode = 0o600
	}
	l := &File{cfg: cfg}
	return l, l.open()
}

// Path returns the name of the current file.
func (l *File) Path() string { return l.cfg.Path }

func (l *File) open() error {
	f, err := os.OpenFile(l.cfg.Path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, l.cfg.Mode)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	l.f, l.opened, l.size, l.started = f, info, info.Size(), time.Now()
	if began := l.began(info); l.size > 0 && began.Before(l.started) {
		l.started = began
	}
	return nil
}

// began returns the time at which the current file was begun, so that its age survives a restart. Without a time of creation, that
// is the time of the last rotation, or else of the last write.
func (l *File) began(info fs.FileInfo) time.Time {
	at, known := created(l.cfg.Path)
	if !known {
		at = l.lastRotation()
	}
	if at.IsZero() || at.After(info.ModTime()) { // a copy of a file is created after its last write
		return info.ModTime()
	}
	return at
}

// lastRotation returns the time in the name of the newest rotated file, or the zero time.
func (l *File) lastRotation() time.Time {
	old, err := l.rotated()
	if err != nil || len(old) == 0 {
		return time.Time{}
	}
	newest := strings.TrimSuffix(old[len(old)-1], filepath.Ext(l.cfg.Path))
	stamp, err := strconv.ParseInt(newest[strings.LastIndexByte(newest, '-')+1:], 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(0, stamp)
}

// follow opens the path again if it no longer leads to the open file, as after logrotate. If that fails, the moved file stays in
// use, so that no line is lost.
func (l *File) follow() {
	if info, err := os.Stat(l.cfg.Path); err == nil && os.SameFile(info, l.opened) {
		return
	}
	if moved := l.f; l.open() == nil {
		_ = moved.Close() // every write has reported its own error
	}
}

// Write appends p to the file, rotating first if necessary.
func (l *File) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return 0, os.ErrClosed
	}
	if l.f == nil { // a rotation could not open the new file
		if err := l.open(); err != nil {
			return 0, err
		}
	}
	l.follow()
	full := l.cfg.MaxBytes > 0 && l.size > 0 && l.size+int64(len(p)) > l.cfg.MaxBytes
	old := l.cfg.MaxAge > 0 && time.Since(l.started) >= l.cfg.MaxAge && l.size > 0
	if full || old {
		if err := l.rotate(); err != nil && l.f == nil {
			return 0, err // other rotation errors leave a usable file and are ignored
		}
	}
	n, err := l.f.Write(p)
	if err != nil && n > 0 && l.f.Truncate(l.end()-int64(n)) == nil {
		// Remove a partial write (full disk), so that the next line is not appended to half a line.
		n = 0
	}
	l.size += int64(n)
	return n, err
}

// end returns the file offset after the last write. The offset differs from l.size if another program has truncated the file.
func (l *File) end() int64 {
	offset, _ := l.f.Seek(0, io.SeekCurrent) // on error the offset is 0, so Write's Truncate fails harmlessly
	return offset
}

func (l *File) rotate() error {
	f := l.f
	l.f = nil // unusable even if Close fails
	if err := f.Close(); err != nil {
		return errors.Join(err, l.open())
	}
	ext := filepath.Ext(l.cfg.Path)
	// Nanosecond timestamps keep the names unique within a second and sortable by age.
	name := fmt.Sprintf("%s-%d%s", strings.TrimSuffix(l.cfg.Path, ext), time.Now().UnixNano(), ext)
	if err := os.Rename(l.cfg.Path, name); err != nil {
		return errors.Join(err, l.open())
	}
	return errors.Join(l.prune(), l.open())
}

// rotated returns the paths of the rotated files, oldest first.
func (l *File) rotated() ([]string, error) {
	ext := filepath.Ext(l.cfg.Path)
	// Only a full timestamp marks a rotated file: audit-2.log is not a copy of audit.log.
	const stampDigits = 18 // at least
	old, err := filepath.Glob(globQuote(strings.TrimSuffix(l.cfg.Path, ext)) +
		"-" + strings.Repeat("[0-9]", stampDigits) + "*" + globQuote(ext))
	slices.SortFunc(old, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b)) })
	return old, err
}

// prune removes the oldest files beyond Keep.
func (l *File) prune() error {
	if l.cfg.Keep == 0 {
		return nil
	}
	old, err := l.rotated()
	if err != nil {
		return err
	}
	var errs []error
	for len(old) > max(l.cfg.Keep, 0) {
		errs = append(errs, os.Remove(old[0]))
		old = old[1:]
	}
	return errors.Join(errs...)
}

func globQuote(s string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(s)
}

// Close closes the file; later writes fail.
func (l *File) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	if l.f == nil {
		return nil
	}
	err := l.f.Close()
	l.f = nil
	return err
}
