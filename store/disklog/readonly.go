package disklog

import (
	"io"

	"github.com/hashicorp/raft-wal/types"
)

// ReadOnly returns the disk-full error if the log could be opened only for reading, and nil otherwise. Opening can need disk space,
// because raft-wal adds a segment if the last segment is full. A read-only log must not be written until AwaitSpace has reopened
// it.
func (l *Log) ReadOnly() error { return l.readOnly }

// AwaitSpace is called instead of Start when the disk is full. It closes the log and shuts the Gate. The returned channel is closed
// once the log has been reopened for writing.
func (l *Log) AwaitSpace(cause error, closing <-chan struct{}, fail func(error), committed func() uint64) <-chan struct{} {
	l.peek.Store(false)
	l.closing, l.damaged, l.committed, l.readOnly = closing, fail, committed, nil
	l.reopen(cause)
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.reopened
}

// absentSegment stands in for the empty last segment that cannot be created while the log is read-only.
type absentSegment struct{}

var _ types.WritableFile = absentSegment{}

func (absentSegment) WriteAt([]byte, int64) (int, error) { return 0, errDiskFull }
func (absentSegment) ReadAt([]byte, int64) (int, error)  { return 0, io.EOF }
func (absentSegment) Sync() error                        { return nil }
func (absentSegment) Close() error                       { return nil }
