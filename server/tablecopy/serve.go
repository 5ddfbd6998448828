package tablecopy

import (
	"context"
	"iter"
	"time"

	"github.com/hashicorp/go-memdb"

	"consul.internal/internal/cpu"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/server/backend"
	"consul.internal/store/state"
)

const (
	// PageBytes is the size at which a page ends. Its last object may exceed it.
	PageBytes = 1 << 20
	// expiryMargin keeps the tokens that are about to expire out of a check. The secondary deletes expired tokens by its own clock.
	expiryMargin = 5 * time.Second
)

// Reader says what a token may learn of a table. The zero value may learn everything.
type Reader[T any] struct {
	// Need is set for a token that may read only some objects, and returns an error for the others. Such a token gets no changes,
	// because their keys would reveal the names of deleted objects.
	Need func(*T) error
	// Show returns an object as the caller gets it; optional.
	Show func(*T, state.ACLs) *T
}

// Authorize checks the token within a blocking query. It may watch further data, and returns their index.
type Authorize[T any] func(memdb.WatchSet, *authz.Filter) (_ Reader[T], index uint64, _ error)

// Serve waits for a change as opts asks, and returns one page.
func (k Kind[T]) Serve(ctx context.Context, b *backend.Backend, opts *rpc.ReadOptions, meta *rpc.ReadMeta, in *rpc.CopyRequest,
	authorize Authorize[T]) ([]*T, *rpc.CopyReply, error) {
	p := &page[T]{Kind: k}
	err := b.Read(ctx, opts, meta, func(ws memdb.WatchSet, v *authz.Filter) (index uint64, err error) {
		p.reader, index, err = authorize(ws, v)
		return max(index, k.table(b.Store.State()).Watch(ws)), err
	})
	if err != nil {
		return nil, nil, err
	}
	// The table is read after the wait, which would otherwise keep an old version of the whole state in memory.
	p.rows = k.table(b.Store.State())
	at := &p.reply.At
	at.Index, at.Log.Restored = p.rows.Version()
	at.Log.Cluster = b.Store.State().Cluster().ID
	_, at.Log.Reign = b.Store.LeadsSince()
	if err := b.CheckDatacenter(opts.Target); err != nil { // a restore may have changed the data ID meanwhile
		return nil, nil, err
	}
	if in.All {
		err = p.addAll(ctx, in.After)
	} else {
		err = p.addChanges(ctx, in, meta.NotModified)
	}
	return p.objects, &p.reply, err
}

// page is a reply under construction.
type page[T any] struct {
	Kind[T]
	reader Reader[T]
	rows   state.Table[T]

	objects []*T
	reply   rpc.CopyReply
}

func (p *page[T]) addAll(ctx context.Context, after string) error {
	now := time.Now()
	return p.fill(ctx, p.rows.Rows(), func(yield func(string, *T) bool) {
		for o := range p.rows.After(after) {
			if p.valid(o, now) && !yield(p.rows.Key(o), o) {
				return
			}
		}
	})
}

func (p *page[T]) addChanges(ctx context.Context, in *rpc.CopyRequest, idle bool) error {
	log, now := p.reply.At.Log, time.Now()
	var keys []string
	var known bool
	if in.Since.Log.Cluster == log.Cluster && p.reader.Need == nil {
		keys, known = p.rows.ChangedSince(in.Since.Index)
	}
	err := p.fill(ctx, len(keys), func(yield func(string, *T) bool) {
		for _, key := range keys {
			if key <= in.After {
				continue
			}
			o := p.rows.Get(key)
			if !p.valid(o, now) {
				o = nil
			}
			if !yield(key, o) {
				return
			}
		}
	})
	trusted := known && in.Since.Log == log && log.Reign != 0
	if err != nil || p.reply.Next != "" || (trusted && !in.Verify && !idle) {
		return err
	}
	p.reply.Check, err = cpu.Compute(ctx, cpu.Rows(p.rows.Rows(), ""), func() (*rpc.CopyCheck, error) {
		if p.reader.Need != nil {
			for o := range p.rows.After("") {
				if err := p.reader.Need(o); err != nil {
					return nil, err
				}
			}
		}
		horizon := now.Add(expiryMargin)
		return &rpc.CopyCheck{Sums: p.sum(p.rows.After(""), horizon), Horizon: horizon}, nil
	})
	return err
}

// fill adds about count rows by their keys, until the page is full. A nil row is gone.
func (p *page[T]) fill(ctx context.Context, count int, rows iter.Seq2[string, *T]) error {
	var err error
	p.reply.Next, err = cpu.Compute(ctx, cpu.Rows(count, ""), func() (next string, _ error) {
		size, last := 0, ""
		for key, o := range rows {
			if size >= PageBytes {
				return last, nil
			}
			last = key
			if o == nil {
				p.reply.Gone, size = append(p.reply.Gone, key), size+Size(key)
				continue
			}
			if p.reader.Need != nil {
				if err := p.reader.Need(o); err != nil {
					return "", err
				}
			}
			if p.reader.Show != nil {
				o = p.reader.Show(o, p.rows.ACLs())
			}
			p.objects, size = append(p.objects, o), size+Size(o)
		}
		return "", nil
	})
	return err
}
