package disklog

import (
	"encoding/binary"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft-wal/types"
)

// raft-wal reads 64 KiB for each entry, although most entries are a few hundred bytes. That accounts for much of the replay time,
// so this file shortens the reads during a replay. It cannot do so at other times: raft-wal verifies batches with reads that look
// the same but need all bytes.

const (
	frameRead  = 64 << 10 // size of raft-wal's first read of an entry
	frameHead  = 8        // frame header size: type, then length at offset 4; see raft-wal's README
	frameEntry = 1        // frame type of a log entry
	peekRead   = 2 << 10  // fits a typical registration and costs little more than a smaller read
)

// shortReads is a flag that turns on shortened entry reads.
type shortReads struct{ atomic.Bool }

// readAt is like f.ReadAt, but if short reads are on and a small entry begins at off, it reads only
// peekRead bytes and returns io.EOF, which raft-wal accepts.
func (p *shortReads) readAt(f io.ReaderAt, b []byte, off int64) (int, error) {
	if len(b) != frameRead || !p.Load() {
		return f.ReadAt(b, off)
	}
	n, err := f.ReadAt(b[:peekRead], off)
	if err == nil && b[0] == frameEntry {
		if size := binary.LittleEndian.Uint32(b[4:]); size > 0 && size <= peekRead-frameHead {
			return n, io.EOF
		}
	}
	return f.ReadAt(b, off)
}

type peekReader struct {
	types.ReadableFile
	peek *shortReads
}

func (r peekReader) ReadAt(b []byte, off int64) (int, error) {
	return r.peek.readAt(r.ReadableFile, b, off)
}

type peekWriter struct {
	types.WritableFile
	peek *shortReads
}

func (w peekWriter) ReadAt(b []byte, off int64) (int, error) {
	return w.peek.readAt(w.WritableFile, b, off)
}
