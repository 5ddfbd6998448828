package memnet

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"net/netip"
	"time"
)

// Trace records every write to a stream and every packet, also one that is lost. Two runs sent the same bytes at
// the same times in the same order if their traces have the same String. A Trace serves one Net, whose lock guards it.
type Trace struct {
	lines  io.Writer
	sum    hash.Hash
	writes int
}

// NewTrace returns a trace that writes a line for each write to lines, and ignores its errors. A line has the time,
// the protocol, both addresses, the length and a hash of the data, so diff shows where two runs part.
func NewTrace(lines io.Writer) *Trace { return &Trace{lines: lines, sum: sha256.New()} }

// String returns the number of writes and the hash of their lines. Call it when the network is no longer in use.
func (t *Trace) String() string {
	return fmt.Sprintf("%d writes, hash %x", t.writes, t.sum.Sum(nil)[:8])
}

// SetTrace makes the network record its writes in t, which may be nil.
func (n *Net) SetTrace(t *Trace) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.trace = t
}

// record adds a write to the trace, if there is one. The caller holds n.mu.
func (n *Net) record(protocol string, from, to netip.AddrPort, data []byte) {
	t := n.trace
	if t == nil {
		return
	}
	sum := sha256.Sum256(data)
	at := time.Now().UTC().Format("01-02T15:04:05.000000000")
	line := fmt.Appendf(nil, "%s %s %v %v %d %x\n", at, protocol, from, to, len(data), sum[:8])
	t.writes++
	t.sum.Write(line)
	_, _ = t.lines.Write(line)
}
