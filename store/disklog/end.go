package disklog

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"consul.internal/internal/untrusted"
)

// End identifies the last entry that a server has stored. The zero value means no data.
type End struct {
	Term, Index uint64
	// Time is when the leader appended the entry. It is zero if only a snapshot contains the entry.
	Time time.Time
}

// maxSegment limits the size of a segment that ReadEnd scans, and thereby its memory. Real segments are far smaller.
const maxSegment = 256 << 20

// ReadEnd returns the end of a stopped server's log and snapshots. Unlike OpenLog, it writes and repairs nothing, so root may call it
// for the agent's files.
func ReadEnd(logDir, snapshotDir string) (End, error) {
	end, err := readLogEnd(logDir)
	if err != nil {
		return End{}, err
	}
	ids, err := (&Snapshots{dir: snapshotDir}).IDs()
	if err != nil || len(ids) == 0 {
		return end, err
	}
	if newest := parseID(ids[0]); newest[0] > end.Index {
		end = End{Index: newest[0], Term: newest[1]}
	}
	return end, nil
}

func readLogEnd(dir string) (End, error) {
	var meta metaDoc
	if err := ReadSealed(filepath.Join(dir, metaFile), metaMagic, &meta); err != nil {
		return End{}, err
	}
	for _, info := range slices.Backward(meta.State.Segments) {
		path := filepath.Join(dir, segment.FileName(info))
		switch e, err := readLastEntry(path, info); {
		case errors.Is(err, fs.ErrNotExist) && info.SealTime.IsZero(): // listed, but not created yet
		case err != nil:
			return End{}, &Damage{Path: path, What: "its last entry cannot be read", Err: err}
		case e != nil:
			return End{Term: e.Term, Index: e.Index, Time: e.AppendedAt}, nil
		}
	}
	return End{}, nil
}

// readLastEntry returns the last valid entry of a segment, or nil if the segment is empty.
func readLastEntry(path string, info types.SegmentInfo) (_ *raft.Log, err error) {
	defer func() {
		if p := recover(); p != nil { // raft-wal's codec panics on invalid length fields
			err = fmt.Errorf("%v", p)
		}
	}()
	f, size, err := untrusted.Open(path, maxSegment)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	t, err := readTail(f)
	if err != nil {
		return nil, err
	}
	last := cmp.Or(info.MaxIndex, info.BaseIndex+t.entries-1) // a truncation leaves deleted entries in the sealed segment
	switch {
	case last < max(info.MinIndex, info.BaseIndex):
		return nil, nil
	case last-info.BaseIndex >= t.entries:
		return nil, fmt.Errorf("entry %d is missing", last)
	}
	frame, err := readFrame(f, t.offsets[last-info.BaseIndex], size)
	if err != nil {
		return nil, err
	}
	e := new(raft.Log)
	if err := new(wal.BinaryCodec).Decode(frame, e); err != nil {
		return nil, err
	}
	_, err = cutTrailer(e)
	return e, err
}

// readFrame returns the data of the frame at an offset in a segment with the given size.
func readFrame(f *os.File, at, size int64) ([]byte, error) {
	var head [frameHeader]byte
	if _, err := f.ReadAt(head[:], at); err != nil {
		return nil, err
	}
	data := make([]byte, min(int64(binary.LittleEndian.Uint32(head[4:])), size))
	_, err := f.ReadAt(data, at+frameHeader)
	return data, err
}
