package disklog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// repairTail repairs a log whose process was killed during a segment rotation or a truncation.
// For both, raft-wal appends an index to the last segment and then adds a new segment to its list.
// A kill between these steps leaves a full segment at the end of the list. A kill during the first
// step leaves a segment that looks full although its last batch is invalid. Either way, raft-wal
// rejects all later writes, and a single server never becomes leader again.
//
// In the first case repairTail adds the new segment; in the second it zeroes the unacknowledged
// tail. If acknowledged entries are missing, it changes nothing, and the replay rejects the log.
func repairTail(dir string, st types.PersistentState, acked uint64) (types.PersistentState, error) {
	n := len(st.Segments)
	if n == 0 || !st.Segments[n-1].SealTime.IsZero() {
		return st, nil
	}
	info := st.Segments[n-1]
	path := filepath.Join(dir, segment.FileName(info))
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return st, nil // listed but not created yet; raft-wal creates it
	}
	if err != nil {
		return st, err
	}
	defer f.Close()
	t, err := readTail(f)
	if err != nil {
		return st, fmt.Errorf("could not read the raft log segment %s: %w", path, err)
	}
	last := info.BaseIndex + t.entries - 1
	switch {
	case t.index == 0 || acked > last:
		return st, nil
	case t.index > t.end:
		return st, zeroFrom(f, t.end)
	}
	now := time.Now()
	segments := append([]types.SegmentInfo(nil), st.Segments...)
	sealed := &segments[n-1]
	sealed.SealTime, sealed.MaxIndex, sealed.IndexStart = now, last, uint64(t.index)
	segments = append(segments, types.SegmentInfo{
		ID: st.NextSegmentID, BaseIndex: last + 1, MinIndex: last + 1,
		Codec: info.Codec, SizeLimit: info.SizeLimit, CreateTime: now,
	})
	return types.PersistentState{NextSegmentID: st.NextSegmentID + 1, Segments: segments}, nil
}

// indexTruncated writes the missing index of each segment that a release up to 0.4.0 has truncated. In those releases, when a
// follower deleted entries that its new leader did not have, raft-wal marked the segment as full without writing an index, and
// raft-wal cannot read such a segment. The index is written after the last valid batch, where the file is empty, and then added
// to the list. A segment that lacks listed entries is left alone, and the replay refuses it.
func indexTruncated(dir string, st types.PersistentState) (types.PersistentState, bool, error) {
	changed := false
	for i, info := range st.Segments {
		if info.SealTime.IsZero() || info.IndexStart != 0 {
			continue
		}
		path := filepath.Join(dir, segment.FileName(info))
		start, err := writeIndex(path, info.MaxIndex-info.BaseIndex+1)
		if err != nil {
			return st, false, fmt.Errorf("could not write the index of the raft log segment %s: %w", path, err)
		}
		if start == 0 {
			continue
		}
		if !changed {
			st.Segments, changed = append([]types.SegmentInfo(nil), st.Segments...), true
		}
		st.Segments[i].IndexStart = start
	}
	return st, changed, nil
}

// writeIndex writes a segment's index and returns the index's offset. It returns 0 if the segment
// does not exist or its entry count is below want.
func writeIndex(path string, want uint64) (uint64, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	t, err := readTail(f)
	if err != nil || t.entries < want {
		return 0, err
	}
	frame := make([]byte, frameHeader, frameHeader+(len(t.offsets)*4+frameHeader-1)/frameHeader*frameHeader)
	frame[0] = segment.FrameIndex
	binary.LittleEndian.PutUint32(frame[4:], uint32(4*t.entries))
	for _, at := range t.offsets[:t.entries] {
		frame = binary.LittleEndian.AppendUint32(frame, uint32(at))
	}
	if _, err := f.WriteAt(frame, t.end); err != nil {
		return 0, err
	}
	return uint64(t.end) + frameHeader, f.Sync()
}

// trimSealed frees the unused preallocated space in sealed segments. Every leader change that makes a
// follower truncate its log seals a nearly empty segment. Untrimmed, these could fill a small disk
// until even the segment list cannot be written, leaving the server unable to start.
func trimSealed(dir string, list []types.SegmentInfo) error {
	for _, info := range list {
		if info.SealTime.IsZero() || info.IndexStart < frameHeader {
			continue
		}
		path := filepath.Join(dir, segment.FileName(info))
		const entry = 4 // size of an entry in the index
		if err := trimFile(path, int64(info.IndexStart), int64(info.MaxIndex-info.BaseIndex+1)*entry); err != nil &&
			!errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("could not release the unused space of the raft log segment %s: %w", path, err)
		}
	}
	return nil
}

// trimFile truncates a segment file after its index frame. index is the expected offset of the frame's data, and least is the
// data's minimum size. trimFile checks both first, so that a corrupt length cannot destroy entries.
func trimFile(path string, index, least int64) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	fi, err := f.Stat()
	if err != nil {
		return err
	}
	var head [frameHeader]byte
	if _, err := f.ReadAt(head[:], index-frameHeader); errors.Is(err, io.EOF) || head[0] != segment.FrameIndex {
		return nil // reading the segment will report the error
	} else if err != nil {
		return err
	}
	size := int64(binary.LittleEndian.Uint32(head[4:]))
	if end := index + (size+frameHeader-1)/frameHeader*frameHeader; size >= least && end < fi.Size() {
		return errors.Join(f.Truncate(end), f.Sync())
	}
	return nil
}

// zeroFrom zeroes f from the given offset to the end, preserving its size.
func zeroFrom(f *os.File, from int64) error {
	fi, err := f.Stat()
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(from), f.Truncate(fi.Size()), f.Sync())
}

// tail describes the contents of an unsealed segment, as raft-wal will see them.
type tail struct {
	entries uint64  // number of entries through the last valid batch
	end     int64   // offset just past the last valid batch
	index   int64   // offset of a full segment's trailing index; 0 if there is none
	offsets []int64 // offsets of all entries, including invalid ones
}

const (
	segmentHeader = 32 // bytes before the first frame
	frameHeader   = 8  // type, three bytes unused, length or checksum
)

// readTail scans a segment's frames, following raft-wal's README: a batch is valid if another batch
// follows it or its checksum matches.
func readTail(f *os.File) (tail, error) {
	type batch struct {
		tail
		begin int64 // offset of the first checksummed byte
		sum   uint32
	}
	var (
		prev, last batch
		index      int64
		entries    uint64
		offsets    []int64
		head       [frameHeader]byte
	)
	for at := int64(segmentHeader); ; {
		if _, err := f.ReadAt(head[:], at); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return tail{}, err
		}
		value, size := binary.LittleEndian.Uint32(head[4:]), int64(0)
		switch head[0] {
		case segment.FrameEntry:
			entries++
			offsets = append(offsets, at)
			size = int64(value)
		case segment.FrameIndex:
			index = at + frameHeader
			size = int64(value)
		case segment.FrameCommit:
			prev, last = last, batch{tail{entries: entries, end: at + frameHeader}, last.end, value}
		}
		if head[0] == segment.FrameInvalid || head[0] > segment.FrameCommit {
			break
		}
		at += frameHeader + (size+frameHeader-1)/frameHeader*frameHeader
	}
	if entries == last.entries && last.end > 0 {
		sum := crc32.New(castagnoli)
		if _, err := io.Copy(sum, io.NewSectionReader(f, last.begin, last.end-frameHeader-last.begin)); err != nil {
			return tail{}, err
		}
		if sum.Sum32() != last.sum {
			last = prev
		}
	}
	last.index, last.offsets = index, offsets
	return last.tail, nil
}
