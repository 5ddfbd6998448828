package disklog

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/durable"
)

// Snapshots is raft's snapshot store. Each snapshot is a single file with this layout:
//
//	content, metadata (JSON), metadata length (uint32), SHA-256 of the preceding bytes, magic
//
// Content and metadata are thus written, renamed and verified together, whereas raft's own file
// store does not verify its metadata. A file is fully verified before any content is returned.
type Snapshots struct {
	dir    string
	logger *zap.Logger
}

const (
	snapSuffix = ".snap"
	snapMagic  = "consnap1"
	snapFooter = 4 + sha256.Size + len(snapMagic)
	// maxMeta limits the size of a snapshot's metadata; a cluster of 100 servers needs 20 KB.
	maxMeta = 1 << 20
	// keepSnapshots is the number of snapshots retained: the newest, and a fallback in case the
	// newest is corrupt.
	keepSnapshots = 2
	// bufferSize is the size of the read and write buffers.
	bufferSize = 64 << 10
)

// OpenSnapshots opens the snapshot store in dir, creating the directory if necessary.
func OpenSnapshots(dir string, logger *zap.Logger) (*Snapshots, error) {
	if err := durable.MkdirAll(dir); err != nil {
		return nil, err
	}
	return &Snapshots{dir, logger}, RemoveLeftovers(dir)
}

func (s *Snapshots) Create(version raft.SnapshotVersion, index, term uint64,
	conf raft.Configuration, confIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	id := fmt.Sprintf("%020d-%d-%d", index, term, time.Now().UnixMilli())
	f, err := os.OpenFile(s.Path(id)+tmpSuffix, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, durable.FileMode)
	if err != nil {
		return nil, err
	}
	k := &snapSink{store: s, f: f, sum: sha256.New(), meta: raft.SnapshotMeta{
		Version: version, ID: id, Index: index, Term: term, Configuration: conf, ConfigurationIndex: confIndex,
	}}
	k.out = bufio.NewWriterSize(io.MultiWriter(f, k.sum), bufferSize)
	return k, nil
}

// Dir returns the directory that contains the snapshot files.
func (s *Snapshots) Dir() string { return s.dir }

// Path returns the file path of the snapshot with the given ID.
func (s *Snapshots) Path(id string) string { return filepath.Join(s.dir, id+snapSuffix) }

// IDs returns the IDs of all snapshots, newest first.
func (s *Snapshots) IDs() ([]string, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, e := range entries {
		if id, ok := strings.CutSuffix(e.Name(), snapSuffix); ok {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(a, b string) int { return -compareIDs(a, b) })
	return ids, nil
}

// Newest returns the size of the newest snapshot's file, or 0 if there is none.
func (s *Snapshots) Newest() int64 {
	ids, err := s.IDs()
	if err != nil || len(ids) == 0 {
		return 0
	}
	fi, err := os.Stat(s.Path(ids[0]))
	if err != nil {
		return 0 // Open reports the error
	}
	return fi.Size()
}

// parseID returns the index, term and time of a snapshot. An invalid ID parses as zero, so it counts as the oldest. Open rejects it.
func parseID(id string) (parts [3]uint64) {
	_, _ = fmt.Sscanf(id, "%d-%d-%d", &parts[0], &parts[1], &parts[2])
	return parts
}

// compareIDs orders snapshots by index, term and time.
func compareIDs(a, b string) int {
	x, y := parseID(a), parseID(b)
	if c := slices.Compare(x[:], y[:]); c != 0 {
		return c
	}
	return strings.Compare(a, b)
}

// List implements raft.SnapshotStore. It returns the intact snapshots, newest first, and logs any
// corrupt ones.
func (s *Snapshots) List() ([]*raft.SnapshotMeta, error) {
	ids, err := s.IDs()
	if err != nil {
		return nil, err
	}
	var list []*raft.SnapshotMeta
	for _, id := range ids {
		meta, r, err := s.Open(id)
		if errors.Is(err, os.ErrNotExist) {
			continue // reap has deleted it meanwhile
		}
		if err != nil {
			s.logger.Error("ignoring a damaged snapshot; this server uses an older one, or copies the state from the others",
				zap.Error(err))
			continue
		}
		list = append(list, meta)
		if err := r.Close(); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func (s *Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	path := s.Path(id)
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, err
	}
	meta, err := checkSnapshot(f)
	if err == nil && meta.ID != id {
		err = fmt.Errorf("the raft snapshot file is misnamed and is not used: it contains snapshot %s", meta.ID)
	}
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, nil, errors.Join(&Damage{Path: path, What: "the snapshot cannot be used", Err: err}, f.Close())
	}
	return meta, snapReader{io.LimitReader(bufio.NewReaderSize(f, bufferSize), meta.Size), f}, nil
}

type snapReader struct {
	io.Reader
	io.Closer
}

// Checked marks the reader as already verified by checkSnapshot.
func (snapReader) Checked() {}

// checkSnapshot verifies an entire snapshot file and returns its metadata.
func checkSnapshot(f *os.File) (*raft.SnapshotMeta, error) {
	fi, err := f.Stat()
	if err != nil {
		return nil, err
	}
	size := fi.Size() - int64(snapFooter)
	if size < 0 {
		return nil, fmt.Errorf("the snapshot file is cut short: it has only %d bytes, so it is not used", fi.Size())
	}
	footer := make([]byte, snapFooter)
	if _, err := f.ReadAt(footer, size); err != nil {
		return nil, err
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, io.NewSectionReader(f, 0, size+4)); err != nil {
		return nil, err
	}
	metaSize := int64(binary.LittleEndian.Uint32(footer))
	switch {
	case string(footer[snapFooter-len(snapMagic):]) != snapMagic:
		return nil, errors.New("the end of the snapshot file is missing, so this raft snapshot is not used")
	case !bytes.Equal(sum.Sum(nil), footer[4:4+sha256.Size]):
		return nil, errors.New("the checksum of the snapshot file is wrong, so this raft snapshot is not used")
	case metaSize > maxMeta || metaSize > size:
		return nil, fmt.Errorf(
			"the raft snapshot file is damaged and is not used: its metadata has the impossible length of %d bytes", metaSize)
	}
	raw := make([]byte, metaSize)
	if _, err := f.ReadAt(raw, size-metaSize); err != nil {
		return nil, err
	}
	meta := new(raft.SnapshotMeta)
	if err := json.Unmarshal(raw, meta); err != nil {
		return nil, fmt.Errorf("the snapshot file is damaged: its metadata cannot be decoded: %w", err)
	}
	meta.Size = size - metaSize
	return meta, nil
}

// snapSink writes one snapshot.
type snapSink struct {
	store *Snapshots
	f     *os.File
	out   *bufio.Writer
	sum   hash.Hash
	meta  raft.SnapshotMeta
	done  bool
}

func (k *snapSink) Write(p []byte) (int, error) {
	n, err := k.out.Write(p)
	k.meta.Size += int64(n)
	return n, err
}

func (k *snapSink) ID() string { return k.meta.ID }

// Close implements raft.SnapshotSink. It makes the snapshot visible to List.
func (k *snapSink) Close() error {
	if k.done {
		return nil
	}
	k.done = true
	if err := k.finish(); err != nil {
		return errors.Join(fmt.Errorf("could not write snapshot %s: %w", k.f.Name(), err), k.f.Close(), os.Remove(k.f.Name()))
	}
	if err := k.f.Close(); err != nil {
		return err
	}
	if err := durable.Rename(k.f.Name(), k.store.Path(k.meta.ID)); err != nil {
		return err
	}
	return k.store.reap()
}

func (k *snapSink) finish() error {
	raw, err := json.Marshal(k.meta)
	if err != nil {
		return err
	}
	if _, err := k.out.Write(raw); err != nil {
		return err
	}
	if _, err := k.out.Write(binary.LittleEndian.AppendUint32(nil, uint32(len(raw)))); err != nil {
		return err
	}
	if err := k.out.Flush(); err != nil {
		return err
	}
	if _, err := k.f.Write(append(k.sum.Sum(nil), snapMagic...)); err != nil {
		return err
	}
	return k.f.Sync()
}

func (k *snapSink) Cancel() error {
	if k.done {
		return nil
	}
	k.done = true
	return errors.Join(k.f.Close(), os.Remove(k.f.Name()))
}

// reap deletes all snapshots but the newest keepSnapshots.
func (s *Snapshots) reap() error {
	ids, err := s.IDs()
	if err != nil {
		return err
	}
	for _, id := range ids[min(keepSnapshots, len(ids)):] {
		if err := durable.Remove(s.Path(id)); err != nil {
			return err
		}
	}
	return nil
}
