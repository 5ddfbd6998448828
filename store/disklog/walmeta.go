package disklog

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"

	"consul.internal/internal/durable"
)

// walMeta stores the list of the log's segments and raft's stable values (term, vote) in one small file with a checksum.
// raft-wal's own store, a bbolt file, is not verified when it is read, and raft-wal deletes all segments that a damaged list
// does not include. The file is replaced as a whole, which is cheap enough because it changes only with terms and segments.
type walMeta struct {
	path  string
	acked uint64 // the log must have all entries up to this index
	mu    sync.Mutex
	doc   metaDoc

	readOnly bool // changes stay in memory
	faults   func(op string) error
}

type metaDoc struct {
	State  types.PersistentState
	Stable map[string][]byte
}

const metaMagic = "consul-log-meta 1" // file type in the header line; see ReadSealed

// Load reads the segment list, and repairs segments left incomplete by a crash or a truncation. It implements types.MetaStore.
func (m *walMeta) Load(string) (types.PersistentState, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir := filepath.Dir(m.path)
	err := ReadSealed(m.path, metaMagic, &m.doc)
	if errors.Is(err, fs.ErrNotExist) {
		segments, err := filepath.Glob(filepath.Join(dir, "*.wal"))
		if err != nil {
			return types.PersistentState{}, err
		}
		if len(segments) > 0 {
			// With an empty list raft-wal would delete the segments.
			return types.PersistentState{}, &Damage{Path: m.path, What: "it is missing, but there are log segments beside it"}
		}
		m.doc = metaDoc{Stable: map[string][]byte{}}
		return m.doc.State, nil
	}
	if err != nil {
		return types.PersistentState{}, err
	}
	if m.doc.Stable == nil {
		m.doc.Stable = map[string][]byte{}
	}
	indexed, cut, err := indexTruncated(dir, m.doc.State)
	if err != nil {
		return m.doc.State, err
	}
	if err := trimSealed(dir, indexed.Segments); err != nil { // trim first: the next steps may need the space
		return m.doc.State, err
	}
	mended, err := repairTail(dir, indexed, m.acked)
	if err != nil || (!cut && mended.NextSegmentID == m.doc.State.NextSegmentID) {
		return m.doc.State, err
	}
	return mended, m.save(metaDoc{State: mended, Stable: m.doc.Stable})
}

func (m *walMeta) save(doc metaDoc) error {
	if m.readOnly {
		m.doc = doc
		return nil
	}
	if err := m.faults("meta"); err != nil {
		return err
	}
	if err := WriteSealed(m.path, metaMagic, doc); err != nil {
		return err
	}
	m.doc = doc
	return nil
}

func (m *walMeta) CommitState(s types.PersistentState) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.save(metaDoc{State: s, Stable: m.doc.Stable})
}

func (m *walMeta) GetStable(key []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return bytes.Clone(m.doc.Stable[string(key)]), nil
}

// raft stores a vote in two writes: first the term, then the candidate. A crash between them pairs the new term with the previous
// candidate, which would then get the vote without a check of its log (hashicorp/raft issue 661). SetStable therefore deletes the
// stored candidate whenever it writes the vote's term.
const (
	keyVoteTerm      = "LastVoteTerm"
	keyVoteCandidate = "LastVoteCand"
)

func (m *walMeta) SetStable(key, value []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	stable := maps.Clone(m.doc.Stable)
	if string(key) == keyVoteTerm {
		delete(stable, keyVoteCandidate)
	}
	if value == nil {
		delete(stable, string(key))
	} else {
		stable[string(key)] = bytes.Clone(value)
	}
	return m.save(metaDoc{State: m.doc.State, Stable: stable})
}

// Close implements types.MetaStore. No file is kept open.
func (m *walMeta) Close() error { return nil }

// privateFS wraps raft-wal's file system to make segment files readable only by their owner.
type privateFS struct {
	*walfs.FS
	faults   func(op string) error
	peek     *shortReads
	readOnly bool // no segment is created
}

func (p privateFS) OpenReader(dir, name string) (types.ReadableFile, error) {
	f, err := p.FS.OpenReader(dir, name)
	if err != nil {
		return nil, err
	}
	return peekReader{f, p.peek}, nil
}

func (p privateFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := p.FS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	if !p.readOnly { // the process may have been killed in Create, before the mode was set
		_ = os.Chmod(filepath.Join(dir, name), durable.FileMode) // fails for another user's file, which must still open
	}
	return peekWriter{&segmentFile{WritableFile: f}, p.peek}, nil
}

func (p privateFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	if p.readOnly {
		return absentSegment{}, nil
	}
	if err := p.faults("segment"); err != nil {
		return nil, err
	}
	f, err := p.FS.Create(dir, name, size)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(filepath.Join(dir, name), durable.FileMode); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &segmentFile{WritableFile: f}, nil
}

// segmentFile syncs only the data of a segment, after a first sync by raft-wal that includes the directory.
type segmentFile struct {
	types.WritableFile
	listed bool // the directory is synced
}

func (s *segmentFile) Sync() error {
	if s.listed {
		switch f := s.WritableFile.(type) {
		case *os.File:
			return syncData(f)
		case *walfs.File:
			return syncData(&f.File)
		}
	}
	err := s.WritableFile.Sync()
	s.listed = err == nil
	return err
}

// RemoveLeftovers deletes the temporary files of interrupted writes.
func RemoveLeftovers(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := e.Name()
		temporary := (strings.HasPrefix(name, ".") && strings.Contains(name, ".tmp-")) || strings.HasSuffix(name, tmpSuffix)
		if temporary && name != UnusedFile {
			if err := durable.Remove(filepath.Join(dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// tmpSuffix marks files that are still being written.
const tmpSuffix = ".tmp"

// UnusedFile marks data that nobody has used. Release 0.8.0 would not remove the mark at a write, so the suffix makes it do so at its start.
const UnusedFile = "unused" + tmpSuffix
