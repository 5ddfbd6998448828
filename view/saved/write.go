package saved

import (
	"bufio"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
)

const writeBuffer = 64 << 10

// filed is a name as the file has it, apart from the output of checks.
type filed struct {
	*entry
	extent // the size is that of the last whole record, because patches count as unused
}

// flush writes one batch of changes. It rewrites the file when two thirds of it are unused, which adds half to the bytes of each change.
func (s *Store) flush() error {
	const little = 1 << 20 // less garbage than this is not worth compacting
	s.mu.Lock()
	changes := s.applyPending()
	rewrite := s.rewrite || (s.unused > little && s.unused > s.size/3*2)
	if rewrite {
		s.rewrite, changes = false, maps.Clone(s.current)
	}
	s.mu.Unlock()
	switch {
	case rewrite:
		return s.writeAll(changes)
	case len(changes) > 0:
		return s.append(changes)
	}
	return nil
}

// append writes at most one record per change to the end of the file. After an error, the file must be rewritten.
func (s *Store) append(changes map[key]*entry) error {
	if err := s.openOut(); err != nil {
		return err
	}
	before := s.size
	w := bufio.NewWriterSize(s.out, writeBuffer)
	for k, e := range changes {
		if err := s.write(w, k, e); err != nil {
			return err
		}
	}
	if s.cfg.Rate != 0 && s.delay() < maxDelay {
		s.credit.ReserveN(time.Now(), int(min(s.size-before, burst)))
	}
	if s.size == before { // only the output of checks has changed
		return nil
	}
	err := errors.Join(w.Flush(), s.out.Sync())
	if err == nil && before == 0 {
		return durable.SyncDir(filepath.Dir(s.cfg.Path)) // the file may be new
	}
	return err
}

// write adds the record that gives the name k the content e, or that removes the name if e is nil.
func (s *Store) write(w io.Writer, k key, e *entry) error {
	old := s.filed[k]
	b, whole := bodyOf(k, nil), true
	if e != nil {
		b, whole = e.body(k, old)
	}
	if b == nil {
		old.entry = e // releases the former output
		return nil
	}
	if old != nil && old.former && !b.fitsFormer() {
		if err := s.hideFromFormer(w, k); err != nil {
			return err
		}
	}
	at, err := s.codec.encode(w, b)
	s.size += int64(at.size)
	s.unused += int64(at.size)
	switch {
	case errors.Is(err, fault.Invalid):
		s.log.Warn("could not save the answer for a DNS name on disk; after a restart it is missing until a server answers",
			zap.String("name", k.subject.String()), zap.Error(err))
		if old != nil {
			return s.write(w, k, nil)
		}
		return nil
	case err != nil:
		return err
	case !whole:
		old.entry, old.sum, old.former = e, at.sum, at.former
		return nil
	}
	if old != nil {
		s.unused += int64(old.size)
		delete(s.filed, k)
	}
	if e != nil {
		s.unused -= int64(at.size)
		s.filed[k] = &filed{e, at}
	}
	return nil
}

// hideFromFormer removes a name for release 0.8.0, which cannot read its next records. Delete this when 0.8.0 is no longer supported.
func (s *Store) hideFromFormer(w io.Writer, k key) error {
	b := bodyOf(k, nil)
	b.Hides = true
	at, err := s.codec.encode(w, b)
	s.size, s.unused = s.size+int64(at.size), s.unused+int64(at.size)
	return err
}

// openOut opens the file for appending, unless it is open.
func (s *Store) openOut() error {
	if s.out != nil {
		return nil
	}
	f, err := s.open(s.cfg.Path, os.O_CREATE|os.O_WRONLY|os.O_APPEND)
	if err == nil {
		s.out = f
	}
	return err
}

// writeAll atomically replaces the file by writing, syncing and renaming a temporary file. After an error, it must be called again.
func (s *Store) writeAll(all map[key]*entry) (err error) {
	keys := slices.SortedFunc(maps.Keys(all), func(a, b key) int { // newest first, since at most cfg.Records are written
		return all[b].Learned.Compare(all[a].Learned)
	})
	fitting := min(len(keys), s.cfg.Records)
	s.filed, s.size, s.unused = make(map[key]*filed, fitting), 0, 0
	tmp := s.cfg.Path + ".tmp"
	f, err := s.open(tmp, os.O_CREATE|os.O_WRONLY|os.O_TRUNC)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Close())
			_ = os.Truncate(tmp, 0) // leaves the room of a full disk to the registrations; the next attempt truncates it anyway
		}
	}()
	w := bufio.NewWriterSize(f, writeBuffer)
	for _, k := range keys[:fitting] {
		if err := s.write(w, k, all[k]); err != nil {
			return err
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := durable.Rename(tmp, s.cfg.Path); err != nil {
		return err
	}
	s.replace(f)
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, e := range all {
		if s.current[k] == e && s.filed[k] == nil {
			delete(s.current, k)
		}
	}
	return nil
}

// replace makes f the file that append writes to.
func (s *Store) replace(f file) {
	if s.out != nil {
		if err := s.out.Close(); err != nil {
			s.log.Debug("could not close the old file of saved names", zap.String("file", s.cfg.Path), zap.Error(err))
		}
	}
	s.out = f
}
