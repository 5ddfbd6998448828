package readcache

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"reflect"
	"sync"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// Watchers lets equal blocking queries for a list share one call. It is safe for concurrent use.
//
// The first query makes the call, with its own context and wait time. The others follow it, and one of them takes over if it ends
// without a change. A reply that was computed before a follower arrived could lack a write that its client has seen, so only ?stale and
// ?cached take it. The other followers share a second read, which begins after they have woken. For example, 100 watchers of a key cause
// two calls for each change.
type Watchers struct {
	Next       rpc.Caller
	Datacenter string // of this agent

	mu    sync.Mutex
	calls map[key]*sharedCall
	begun uint64 // counts the calls
}

// sharedCall is a call that equal requests may follow. The fields below done are set before that is closed.
type sharedCall struct {
	number    uint64
	followers int // guarded by Watchers.mu
	done      chan struct{}

	index uint64 // of the reply; 0 if there is none, or the wait time has ended
	reply any    // a copy; nil if the list has not fit into memory
	err   error  // set only if it concerns the followers too
	next  uint64 // the number of the first call that begins after this one has ended
}

func (w *Watchers) Call(ctx context.Context, method string, in, out any) error {
	opts := rpc.ReadOf(in)
	if opts == nil || opts.MinIndex == 0 || rpc.SharedList(out) == nil {
		return w.Next.Call(ctx, method, in, out)
	}
	takesOld := opts.Cached || opts.Consistency == rpc.Stale
	if !takesOld && cmp.Or(opts.Datacenter, w.Datacenter) != w.Datacenter { // a second read would cost a round trip across the WAN
		return w.Next.Call(ctx, method, in, out)
	}
	wait := min(cmp.Or(max(opts.MaxWait, 0), rpc.DefaultWait), rpc.MaxWait)
	end, k := time.Now().Add(wait), requestKey(method, withWait(in, 0))
	for request := in; ; request = withWait(in, max(time.Until(end), time.Nanosecond)) {
		call, leads := w.join(k, 0)
		if leads {
			return w.lead(ctx, k, call, method, request, out)
		}
		select {
		case <-call.done:
		case <-time.After(time.Until(end) + rand.N(wait/16+1)): // as at the servers
			return w.Next.Call(ctx, method, withWait(in, time.Nanosecond), out)
		case <-ctx.Done():
			return fault.With(fault.Unavailable, context.Cause(ctx))
		}
		cpu.Pace(ctx) // blocking queries wake in crowds
		switch {
		case call.err != nil:
			return call.err
		case call.index == 0:
		case takesOld && call.reply != nil:
			copyReply(out, call.reply)
			return nil
		default:
			rpc.MetaOf(out).Index = call.index // it may reflect a change of the token's rules, which a new read does not
			return rpc.Reread(ctx, in, out, func(ctx context.Context, plain any) error { return w.read(ctx, method, plain, out, call) })
		}
	}
}

// read performs a read that does not block, together with the other followers of the call that has woken them.
func (w *Watchers) read(ctx context.Context, method string, in, out any, woken *sharedCall) error {
	if woken.reply == nil {
		return w.Next.Call(ctx, method, in, out)
	}
	k := requestKey(method, withWait(in, 0))
	call, leads := w.join(k, woken.next)
	if leads {
		return w.lead(ctx, k, call, method, in, out)
	}
	select {
	case <-call.done:
	case <-ctx.Done():
		return fault.With(fault.Unavailable, context.Cause(ctx))
	}
	cpu.Pace(ctx)
	switch {
	case call.err != nil:
		return call.err
	case call.reply == nil:
		return w.Next.Call(ctx, method, in, out)
	}
	copyReply(out, call.reply)
	return nil
}

// join returns the call for a key whose number is at least first. If there is none, the caller must lead a new one.
func (w *Watchers) join(k key, first uint64) (_ *sharedCall, leads bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if call := w.calls[k]; call != nil && call.number >= first {
		call.followers++
		return call, false
	}
	if w.calls == nil {
		w.calls = map[key]*sharedCall{}
	}
	w.begun++
	w.calls[k] = &sharedCall{number: w.begun, done: make(chan struct{})}
	return w.calls[k], true
}

// lead makes a call, and passes its outcome to the followers.
func (w *Watchers) lead(ctx context.Context, k key, call *sharedCall, method string, in, out any) error {
	defer close(call.done)
	inParts := false
	err := w.Next.Call(rpc.Amending(ctx, out, func() { inParts = true }), method, in, out)
	w.mu.Lock()
	if w.calls[k] == call {
		delete(w.calls, k)
	}
	followed := call.followers > 0
	call.next = w.begun + 1
	w.mu.Unlock()
	switch {
	case !followed, err == nil && rpc.MetaOf(out).NotModified:
	case err == nil && inParts:
		call.index = rpc.MetaOf(out).Index
	case err == nil:
		call.index, call.reply = rpc.MetaOf(out).Index, reflect.New(reflect.TypeOf(out).Elem()).Interface()
		copyReply(call.reply, out)
	case ctx.Err() == nil && (unanswered(err) || refused(err)):
		call.err = err
	}
	return err
}

// copyReply copies a reply and its list. The records are shared.
func copyReply(to, from any) {
	reflect.ValueOf(to).Elem().Set(reflect.ValueOf(from).Elem())
	if list := rpc.SharedList(to); list.Len() > 0 {
		list.Add(list.Take())
	}
}

// withWait returns a copy of a request with another wait time.
func withWait(in any, wait time.Duration) any {
	clone := rpc.WithToken(in, rpc.TokenOf(in))
	rpc.ReadOf(clone).MaxWait = wait
	return clone
}

// requestKey returns the key of a request, including its token. fmt sorts maps, and an inner pointer only makes the keys differ.
func requestKey(method string, in any) key {
	return sha256.Sum256(fmt.Appendf(nil, "%s %#v", method, in))
}
