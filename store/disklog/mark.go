package disklog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"sync"

	"consul.internal/internal/durable"
)

// Mark records, in a separate file, the index of the last log entry that was safely written.
//
// raft-wal cannot distinguish a corrupt last batch from one torn by a power failure, and silently drops both. A torn batch was
// never acknowledged, but a corrupt one was. The mark tells them apart: a log that ends before the mark has lost entries.
//
// The mark is written with one pwrite after each batch is synced. It is not synced itself, because a second fsync would halve the
// write rate: the pwrite takes about a microsecond, the log's fsync a hundred or more. If the process is killed, the kernel still
// writes the mark. A power failure may leave an older mark but never a newer one, so it can hide a loss but not raise a false
// alarm. The mark is synced when it is lowered before a deliberate truncation of the log, and when Commit saves the commit index
// during a pause in writes.
//
// Writes alternate between two slots in different sectors, so that one survives a torn write.
type Mark struct {
	path string
	mu   sync.Mutex
	f    *os.File
	now  MarkIndexes
}

// MarkIndexes is the set of indexes stored in a Mark.
type MarkIndexes struct {
	Acked      uint64 // the log must have all entries up to this index
	Committed  uint64 // committed index when the mark was written
	generation uint64
}

const (
	markSlot = 4096 // at least a sector or page, so a torn write affects only one slot
	markSize = 3*8 + 4
)

// castagnoli is the table for CRC32C (RFC 3720), which processors compute in hardware.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// OpenMark opens or creates a mark file. found is false if no mark has been written yet.
func OpenMark(path string) (m *Mark, found bool, err error) {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		if err := durable.WriteFile(path, make([]byte, 2*markSlot)); err != nil {
			return nil, false, err
		}
	}
	f, err := os.OpenFile(path, os.O_RDWR, durable.FileMode)
	if err != nil {
		return nil, false, err
	}
	m = &Mark{path: path, f: f}
	blank := true
	for slot := range int64(2) {
		var b [markSize]byte
		if _, err := f.ReadAt(b[:], slot*markSlot); err != nil && !errors.Is(err, io.EOF) {
			return nil, false, errors.Join(fmt.Errorf("could not read the highest stored raft log index from %s: %w", path, err), f.Close())
		}
		blank = blank && b == [markSize]byte{}
		got := MarkIndexes{
			generation: binary.LittleEndian.Uint64(b[0:]),
			Acked:      binary.LittleEndian.Uint64(b[8:]),
			Committed:  binary.LittleEndian.Uint64(b[16:]),
		}
		if crc32.Checksum(b[:24], castagnoli) == binary.LittleEndian.Uint32(b[24:]) && got.generation > m.now.generation {
			m.now, found = got, true
		}
	}
	if !found && !blank {
		return nil, false,
			errors.Join(&Damage{Path: path, What: "neither of its two copies of the highest stored log index can be read"}, f.Close())
	}
	return m, found, nil
}

// Set writes a new mark. If sync is true, the mark is durable when Set returns.
func (m *Mark) Set(acked, committed uint64, sync bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.write(acked, committed); err != nil || !sync {
		return err
	}
	return m.sync()
}

// Commit durably raises the stored commit index to index, but not beyond Acked. It syncs without holding the lock, so that it does
// not delay Set.
func (m *Mark) Commit(index uint64) error {
	m.mu.Lock()
	index = min(index, m.now.Acked)
	if index <= m.now.Committed {
		m.mu.Unlock()
		return nil
	}
	err := m.write(m.now.Acked, index)
	m.mu.Unlock()
	if err != nil {
		return err
	}
	return m.sync()
}

// write writes the next slot. The caller holds m.mu.
func (m *Mark) write(acked, committed uint64) error {
	m.now = MarkIndexes{generation: m.now.generation + 1, Acked: acked, Committed: committed}
	var b [markSize]byte
	binary.LittleEndian.PutUint64(b[0:], m.now.generation)
	binary.LittleEndian.PutUint64(b[8:], m.now.Acked)
	binary.LittleEndian.PutUint64(b[16:], m.now.Committed)
	binary.LittleEndian.PutUint32(b[24:], crc32.Checksum(b[:24], castagnoli))
	if _, err := m.f.WriteAt(b[:], int64(m.now.generation%2)*markSlot); err != nil {
		return fmt.Errorf("could not write the highest stored raft log index to %s: %w", m.path, err)
	}
	return nil
}

func (m *Mark) sync() error {
	if err := syncData(m.f); err != nil {
		return fmt.Errorf("could not sync %s, which has the highest stored raft log index: %w", m.path, err)
	}
	return nil
}

func (m *Mark) Get() MarkIndexes {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now
}

func (m *Mark) Path() string { return m.path }

func (m *Mark) Close() error { return m.f.Close() }
