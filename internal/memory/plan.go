package memory

import "math"

const (
	// programBytes is the part of the binary that is resident in a busy agent. Go's limit does not count it.
	programBytes = 48 << 20
	// minLimit is the least memory that a Plan divides. An agent needs that much whatever its caches hold.
	minLimit = 48 << 20
)

// Limit is Go's memory limit in bytes, as GOMEMLIMIT sets it. The zero value means the limit of a machine with Assumed bytes.
type Limit int64

// LimitFor returns the Limit of a process that may use allowed bytes. A tenth is left for the kernel's buffers, and for the time that
// the garbage collector takes.
func LimitFor(allowed int64) Limit { return Limit(max(allowed/10*9-programBytes, minLimit)) }

// Plan has the bytes that each cache and budget may take. They are upper bounds, and are not allocated in advance.
type Plan struct {
	Names         int // the names that were asked for: remote ones on a server, and all on a client agent
	FullCopies    int // the default of full_copy.memory_mb
	PackedAnswers int // the fast path of DNS
	CachedReplies int // the replies to ?cached
	Tokens        int // what a server knows of the tokens of the primary datacenter
	Replies       int // large replies in progress; see Replies
	LargestReply  int // one reply that cannot be passed on in parts
}

// Plan divides l.
//
// A client agent shares its machine with the programs that it serves, so its parts have low ceilings. A server keeps half of its
// memory for the state and for garbage.
func (l Limit) Plan(server bool) Plan {
	if l == 0 {
		l = LimitFor(Assumed)
	}
	const mib, unbounded = 1 << 20, math.MaxInt / 4
	part := func(divisor, ceiling int64) int { return int(min(max(int64(l), minLimit)/divisor, ceiling)) }
	p := Plan{FullCopies: part(6, 64*mib), PackedAnswers: part(16, 64*mib), CachedReplies: part(16, 32*mib), Tokens: part(32, 256*mib)}
	if server {
		p.Names, p.Replies, p.LargestReply = part(4, unbounded), part(8, unbounded), part(8, unbounded)
	} else {
		p.Names, p.Replies, p.LargestReply = part(3, 512*mib), part(8, 64*mib), part(2, unbounded)
	}
	return p
}
