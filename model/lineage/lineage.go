// Package lineage tells whether raft logs share one history, and which of two histories stays. It does no I/O.
//
// A second history arises when a server's disk is put back to an earlier image, or when a recovery leaves out servers that go on.
// docs/internals/old-disks.md describes the rules. Times are compared only for equality, because wall clocks jump.
// The types are stored and sent between servers, so never rename a field.
package lineage

import (
	"cmp"
	"hash/fnv"
	"io"
	"slices"
	"strings"
)

// MaxMarks is the number of marks that a Lineage keeps. A cluster gets one for each election and each change of members.
const MaxMarks = 512

// Mark identifies a log entry. Index and term are not enough for that, because a server that was put back uses terms again.
type Mark struct {
	Index, Term uint64
	// Time is when the leader appended the entry, in Unix nanoseconds; 0 if unknown.
	Time int64 `json:",omitempty" cbor:",omitempty"`
	// Voters is a hash of the voters if the entry changes the members, and otherwise 0.
	Voters uint64 `json:",omitempty" cbor:",omitempty"`
	// Size is the number of those voters. Release 0.6.0 leaves it 0.
	Size int `json:",omitempty" cbor:",omitempty"`
}

// HashVoters returns the value of Mark.Voters for sorted IDs.
func HashVoters(ids []string) uint64 {
	sum := fnv.New64a()
	_, _ = io.WriteString(sum, strings.Join(ids, " ")) // never fails
	return sum.Sum64()
}

// Compare orders the ends of logs as an election does.
func (m Mark) Compare(o Mark) int {
	return cmp.Or(cmp.Compare(m.Term, o.Term), cmp.Compare(m.Index, o.Index))
}

// Collides reports whether m and o are different entries with the same index and term, which raft would take for one.
func (m Mark) Collides(o Mark) bool {
	return m.Compare(o) == 0 && m.Time != o.Time && m.Time != 0 && o.Time != 0
}

// Recovery records that an operator has replaced the voters with peers.json. The zero value means no recovery.
type Recovery struct {
	Index uint64 // the last entry before the recovery
	Time  int64  // when the file was written, in Unix nanoseconds; never 0
	// Voters and Size describe the file's voters as in a Mark, so all survivors share them. Release 0.6.0 leaves them 0.
	Voters uint64 `json:",omitempty" cbor:",omitempty"`
	Size   int    `json:",omitempty" cbor:",omitempty"`
}

// Same reports whether r and o are one recovery. The time decides only if release 0.6.0 has recorded one of them.
func (r Recovery) Same(o Recovery) bool {
	if r.Voters == 0 || o.Voters == 0 {
		return r.Index == o.Index && r.Time == o.Time
	}
	return r.Index == o.Index && r.Voters == o.Voters
}

// Lineage summarises a log, including the part that was compacted. The zero value is an empty log.
type Lineage struct {
	// Start is the entry after which Marks is complete. It is zero if Marks is complete from the first entry.
	Start Mark
	// Marks are the entries that begin a term or change the members, in order.
	Marks []Mark
	// Tip is the last entry.
	Tip Mark
	// Recovery is the latest recovery of this history, if any.
	Recovery Recovery
	// Committed is the highest index that the server knows to be committed, and Term is its current term.
	Committed, Term uint64 `json:"-" cbor:",omitempty"`
}

// Through returns the lineage of the log up to the entry tip.
func (l Lineage) Through(tip Mark) Lineage {
	if l.Start.Index > tip.Index {
		l.Start = tip
	}
	l.Marks, l.Tip = slices.Clip(l.between(0, tip.Index)), tip
	return l
}

// Append adds an entry, which replaces all entries from its index on. marked says whether it begins a term or changes the
// members. Copies of l are not affected.
func (l *Lineage) Append(entry Mark, marked bool) {
	if entry.Index <= l.Tip.Index {
		*l = l.Through(Mark{Index: entry.Index - 1})
	}
	l.Tip = entry
	if !marked {
		return
	}
	l.Marks = append(slices.Clip(l.Marks), entry)
	if extra := len(l.Marks) - MaxMarks; extra > 0 {
		l.Start, l.Marks = l.Marks[extra-1], l.Marks[extra:]
	}
}

// between returns the marks with an index above after, up to and including through.
func (l Lineage) between(after, through uint64) []Mark {
	above := func(index uint64) int {
		if i := slices.IndexFunc(l.Marks, func(m Mark) bool { return m.Index > index }); i >= 0 {
			return i
		}
		return len(l.Marks)
	}
	return l.Marks[above(after):above(max(after, through))]
}

// LastMark returns the last known entry at or before index that is a mark or the start, or the zero Mark.
func (l Lineage) LastMark(index uint64) Mark {
	if marks := l.between(l.Start.Index, index); len(marks) > 0 {
		return marks[len(marks)-1]
	}
	if l.Start.Index <= index {
		return l.Start
	}
	return Mark{}
}

// Excludes reports whether the marks prove that entry is not part of this log. The entry must not lie beyond the tip.
// A start with term 0 proves nothing: Through leaves one when it cuts a log before its start.
func (l Lineage) Excludes(entry Mark) bool {
	before := l.LastMark(entry.Index)
	if entry.Index == l.Tip.Index {
		before = l.Tip
	}
	if before.Term > 0 {
		return before.Term != entry.Term || before.Collides(entry)
	}
	return entry.Index < l.Start.Index && l.Start.Term > 0 && entry.Term > l.Start.Term
}

// Contains reports whether the marks prove that this log has every entry of the log o.
func (l Lineage) Contains(o Lineage) bool {
	differs, _ := firstDifference(l, o)
	return differs == 0 && o.Tip.Index <= l.Tip.Index && l.LastMark(o.Tip.Index).Term > 0
}

// firstDifference returns the lowest index at which the two logs are known to differ, or 0. collides is set if both have an entry
// of the same term there.
func firstDifference(a, b Lineage) (index uint64, collides bool) {
	if a.Tip.Index > b.Tip.Index {
		a, b = b, a
	}
	if a.Tip.Index == 0 {
		return 0, false
	}
	after := max(a.Start.Index, b.Start.Index)
	x, y := a.between(after, a.Tip.Index), b.between(after, a.Tip.Index)
	for len(x) > 0 && len(y) > 0 {
		if x[0].Compare(y[0]) != 0 || x[0].Collides(y[0]) {
			return min(x[0].Index, y[0].Index), x[0].Collides(y[0])
		}
		x, y = x[1:], y[1:]
	}
	if rest := slices.Concat(x, y); len(rest) > 0 {
		return rest[0].Index, false
	}
	if b.Excludes(a.Tip) {
		return a.Tip.Index, a.Tip.Collides(b.Tip)
	}
	return 0, false
}

// Fork returns the index from which two logs belong to different histories, or 0 if raft can reconcile them.
//
// Logs differ in an ordinary cluster too, after a leader has failed. But a committed entry is then part of the log of every later
// leader, so the other log ends in an earlier term, and its differing entry is not committed.
func Fork(a, b Lineage) uint64 {
	index, collides := firstDifference(a, b)
	inA, inB := index <= a.Committed, index <= b.Committed
	overruled := (inA && b.Tip.Term >= a.Term) || (inB && a.Tip.Term >= b.Term)
	if collides || (inA && inB) || overruled {
		return index
	}
	return 0
}
