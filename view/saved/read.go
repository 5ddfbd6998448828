package saved

import (
	"errors"
	"io/fs"
	"os"

	"go.uber.org/zap"

	"consul.internal/internal/notify"
)

// read loads the file. The caller holds s.mu, and has not started the writer.
func (s *Store) read() {
	f, err := os.Open(s.cfg.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	s.changes.Add(1) // the former process may not have synced the file
	var info fs.FileInfo
	if err == nil {
		defer f.Close() //nolint:errcheck // nothing was written
		info, err = f.Stat()
	}
	if err == nil && info.IsDir() {
		err = errors.New("the path is a directory")
	}
	if err != nil {
		s.log.Warn("could not read the DNS cache file; the agent starts without it and fetches the answers from the servers",
			zap.String("file", s.cfg.Path), zap.Error(err))
		s.rewrite = true
		return
	}
	l := loader{owner: s.owner, names: s.filed, patched: map[key]members{}}
	d := s.codec.newDecoder(f, info.Size())
	d.each(l.add)
	s.size, s.unused = info.Size(), info.Size()
	for k, name := range s.filed {
		if all := l.patched[k]; all != nil {
			name.Changes = all.sorted()
		}
		s.current[k] = name.entry
		s.unused -= int64(name.size)
	}
	s.rewrite = l.erase || l.skipped || d.damaged > 0
	if l.erase {
		notify.Signal(s.wake)
		notify.Signal(s.urgent)
	}
	if d.damaged > 0 {
		s.log.Warn("some answers in the DNS cache file are damaged; the agent fetches them from the servers again",
			zap.String("file", s.cfg.Path), zap.Int("places", d.damaged), zap.Int("names", len(s.current)))
	}
}

// loader applies the records of a file in their order.
type loader struct {
	owner   string
	names   map[key]*filed
	patched map[key]members // takes the place of Changes for the names that have patches
	erase   bool            // the file has records of another token, or check definitions that may hold secrets
	skipped bool            // a patch did not apply, so its name has the state from before the damaged record
}

func (l *loader) add(r *body, at extent) {
	if r.Hides {
		return
	}
	k := r.key()
	old, now := l.names[k], &filed{&entry{Record: *r.record(), owner: r.Owner}, at}
	foreign := !r.Gone && r.Owner != l.owner && !k.outlastsOwner()
	l.erase = l.erase || foreign || now.HasDefinitions()
	switch {
	case r.Gone, foreign:
		delete(l.names, k)
		delete(l.patched, k)
	case r.Base == nil && now.patchZone(old):
		l.names[k] = now
		delete(l.patched, k)
	case r.Base != nil && old != nil && old.Zone == nil && old.sum == *r.Base:
		all := l.patched[k]
		if all == nil {
			all = make(members, len(old.Changes))
			all.set(old.Changes)
		}
		for _, m := range r.Removed {
			delete(all, m)
		}
		all.set(now.Changes)
		now.size = old.size
		l.names[k], l.patched[k] = now, all
	default:
		l.skipped = true
	}
}
