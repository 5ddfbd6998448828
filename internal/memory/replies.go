package memory

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
)

const (
	// Small is the encoded size below which a reply needs no share. A long list is passed on in parts of this size.
	Small = 128 << 10
	// PartsShare is the share of a list that is passed on in parts. It covers one part in all its forms, and either the flow control
	// window of its call or a compressor.
	PartsShare = 3 << 19
	// largestOfBranch is the most memory that one reply of a branch may take, however large the server is.
	largestOfBranch = 128 << 20
)

// Replies has the budgets for the large replies that are in progress at one agent. Users' reads, urgent work, the replies of
// branches and those to branches have one budget each, so that none of them can hold up another.
type Replies struct {
	ordinary, urgent, ofBranches, toBranches budget
	refused                                  atomic.Uint64
	lastRefusal                              atomic.Pointer[Refusal]
}

// NewReplies returns the budgets of a plan.
func NewReplies(p Plan) *Replies {
	return &Replies{
		ordinary:   budget{size: p.Replies, largest: p.LargestReply},
		urgent:     budget{size: p.Replies / 4, largest: p.LargestReply},
		ofBranches: budget{size: p.Replies / 4, largest: min(p.LargestReply, largestOfBranch)},
		toBranches: budget{size: p.Replies / 4, largest: min(p.LargestReply, largestOfBranch)},
	}
}

// OrDefault returns r, or the budgets of an ordinary server if r is nil.
func (r *Replies) OrDefault() *Replies {
	if r == nil {
		return NewReplies(Limit(0).Plan(true))
	}
	return r
}

// Load is a sample of Replies.
type Load struct {
	Bytes, Waiting int
	Refused        uint64 // messages that were too large, since the start
}

// Load returns the sums over all budgets.
func (r *Replies) Load() Load {
	l := Load{Refused: r.refused.Load()}
	for _, b := range []*budget{&r.ordinary, &r.urgent, &r.ofBranches, &r.toBranches} {
		used, waiting := b.load()
		l.Bytes, l.Waiting = l.Bytes+used, l.Waiting+waiting
	}
	return l
}

// Refuse counts a message that is too large, and returns the error for it. The text names the limit.
func (r *Replies) Refuse(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	r.refused.Add(1)
	r.lastRefusal.Store(&Refusal{Text: err.Error(), At: time.Now()})
	return fault.Because(fault.TooLarge, fault.With(fault.Invalid, err))
}

// Refusal describes a message that was too large.
type Refusal struct {
	Text string
	At   time.Time
}

// LastRefusal returns the last message that was too large, if that was in the last 15 minutes. The call may have been the agent's own,
// whose error nobody sees.
func (r *Replies) LastRefusal() (_ Refusal, ok bool) {
	if last := r.lastRefusal.Load(); last != nil && time.Since(last.At) < 15*time.Minute {
		return *last, true
	}
	return Refusal{}, false
}

type branchKey struct{}

// OfBranch marks the calls of ctx as going to a branch, whose replies are not trusted.
func OfBranch(ctx context.Context) context.Context { return context.WithValue(ctx, branchKey{}, true) }

// IsOfBranch reports whether ctx comes from OfBranch.
func IsOfBranch(ctx context.Context) bool { return ctx.Value(branchKey{}) != nil }

// Share returns an empty share of the budget for the work of ctx.
func (r *Replies) Share(ctx context.Context) *Share {
	s, a := &Share{budget: &r.ordinary}, AccountOf(ctx)
	if a != nil {
		s.stage = a.stage
	}
	switch class := cpu.ClassOf(ctx); {
	case IsOfBranch(ctx):
		s.budget = &r.ofBranches
	case a != nil && a.ofBranch.Load(): // whatever class it claims
		s.budget = &r.toBranches
	case class == cpu.Urgent || class == cpu.Internal:
		s.budget = &r.urgent
	}
	return s
}

// Busy returns the error for a request that has ended with cause while it waited for a share.
func Busy(cause error) error {
	return fault.Newf(fault.Overloaded, "other large replies have used up the agent's memory for replies in progress: "+
		"ask for less at a time, or allow the agent more memory: %v", cause)
}
