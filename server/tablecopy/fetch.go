package tablecopy

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/store/state"
)

// verifyInterval is the longest time between two checks of a table that changes all the time. A check reads the whole table on both sides.
const verifyInterval = 2 * time.Minute

// Progress is the version of the primary's table that a secondary has copied. The zero value has none. It may be outdated, because Fetch
// verifies it at the start of each series of requests.
type Progress struct {
	mu       sync.Mutex
	at       rpc.CopyCursor
	verified time.Time
}

// Page is one reply of the primary.
type Page[T any] struct {
	Index   uint64 // for the next blocking query
	Objects []*T
	Copy    *rpc.CopyReply // if nil, Objects is the whole table
}

// Call asks the primary for a page, with a blocking query unless index is 0.
type Call[T any] func(ctx context.Context, index uint64, in *rpc.CopyRequest) (Page[T], error)

// Request describes one Fetch.
type Request[T any] struct {
	State    *state.State
	Progress *Progress
	// Index comes from Difference.Finish of the previous request. It is 0 for the first one, and after any failure.
	Index uint64
	// NeedsAll reports whether the caller needs all objects of the primary. A reply may change that.
	NeedsAll func() bool
	Call     Call[T]
}

// Difference has the objects that may differ between the primary and this datacenter.
type Difference[T any] struct {
	Have, Want []*T // the local versions, and the primary's
	All        bool // Have and Want are whole tables

	index    uint64
	progress *Progress
	at       rpc.CopyCursor
	verified bool
}

// Finish takes the result of replacing Have by Want, and returns it with the index for the next Request.
func (d *Difference[T]) Finish(err error) (uint64, error) {
	if err != nil {
		return 0, err
	}
	d.progress.mu.Lock()
	defer d.progress.mu.Unlock()
	d.progress.at = d.at
	if d.verified {
		d.progress.verified = time.Now()
	}
	return d.index, nil
}

// Fetch waits for a change at the primary, and returns what the caller must compare and write.
func (k Kind[T]) Fetch(ctx context.Context, r Request[T]) (*Difference[T], error) {
	r.Progress.mu.Lock()
	in := rpc.CopyRequest{Since: r.Progress.at, Verify: r.Index == 0 || time.Since(r.Progress.verified) >= verifyInterval}
	r.Progress.mu.Unlock()
	in.All = r.NeedsAll() || (in.Since == rpc.CopyCursor{} && !k.hasCopies(k.table(r.State)))
	got, err := fetchPages(ctx, r, r.Index, in)
	if err == nil && !got.all {
		if d := k.changes(r, got); d != nil && !r.NeedsAll() {
			return d, nil
		}
		got, err = fetchPages(ctx, r, 0, rpc.CopyRequest{All: true})
	}
	if err != nil {
		return nil, err
	}
	d := &Difference[T]{All: true, index: got.index, progress: r.Progress, at: got.at, verified: true}
	d.Have, d.Want = k.globalOnly(slices.Collect(k.table(r.State).After(""))), k.globalOnly(got.objects)
	return d, nil
}

func (k Kind[T]) globalOnly(objects []*T) []*T {
	return slices.DeleteFunc(objects, func(o *T) bool { return !k.global(o) })
}

func (k Kind[T]) hasCopies(local state.Table[T]) bool {
	for o := range local.After("") {
		if k.global(o) {
			return true
		}
	}
	return false
}

// changes returns the difference that pages of changes describe, or nil if they fail their check.
func (k Kind[T]) changes(r Request[T], got *pages[T]) *Difference[T] {
	local, want := k.table(r.State), k.globalOnly(got.objects)
	changed := map[string]bool{}
	for _, key := range got.gone {
		changed[key] = true
	}
	for _, o := range want {
		changed[local.Key(o)] = true
	}
	d := &Difference[T]{Want: want, index: got.index, progress: r.Progress, at: got.at, verified: got.check != nil}
	for _, key := range slices.Sorted(maps.Keys(changed)) {
		if o := local.Get(key); k.global(o) {
			d.Have = append(d.Have, o)
		}
	}
	if got.check == nil {
		return d
	}
	horizon := got.check.Horizon
	before, removed, added := k.sum(local.After(""), horizon), k.sum(slices.Values(d.Have), horizon), k.sum(slices.Values(want), horizon)
	after := rpc.CopySums{Public: before.Public - removed.Public + added.Public, Private: before.Private - removed.Private + added.Private}
	if got.mixed || after != got.check.Sums {
		return nil
	}
	return d
}

// pages is the sum of the replies to one rpc.CopyRequest.
type pages[T any] struct {
	index   uint64         // of the first page
	at      rpc.CopyCursor // of the first page
	objects []*T
	gone    []string
	all     bool // objects is the whole table
	check   *rpc.CopyCheck
	mixed   bool // the table has changed between the pages
}

// ErrInterrupted returns the error for pages that may come from different histories of the primary.
func ErrInterrupted() error {
	return fault.Newf(fault.Unavailable, "the primary datacenter has changed its leader or restored a snapshot during the transfer")
}

func fetchPages[T any](ctx context.Context, r Request[T], index uint64, in rpc.CopyRequest) (*pages[T], error) {
	got := &pages[T]{all: in.All}
	for ; ; index = 0 {
		page, err := r.Call(ctx, index, new(in))
		switch {
		case err != nil:
			return nil, err
		case page.Copy == nil:
			return wholeListOfOldPrimary(page), nil
		case in.After == "":
			got.index, got.at = page.Index, page.Copy.At
		case page.Copy.At.Log != got.at.Log:
			return nil, ErrInterrupted()
		}
		got.objects, got.gone = append(got.objects, page.Objects...), append(got.gone, page.Copy.Gone...)
		got.check, got.mixed = page.Copy.Check, got.mixed || page.Copy.At != got.at
		if page.Copy.Next == "" {
			return got, nil
		}
		if page.Copy.Next <= in.After {
			return nil, fault.Newf(fault.Invalid, "the primary datacenter has sent the same page twice: check its release")
		}
		in.After = page.Copy.Next
	}
}

// wholeListOfOldPrimary converts the reply of a primary that ignores rpc.CopyRequest, or one that has passed such a server.
// Delete this when 0.8.0 is no longer supported.
func wholeListOfOldPrimary[T any](page Page[T]) *pages[T] {
	return &pages[T]{index: page.Index, objects: slices.Clone(page.Objects), all: true}
}
