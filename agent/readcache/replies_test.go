package readcache

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/rpc"
)

const maxBytes = 32 << 20

// servers answers Catalog.Services with its index, after its delay.
type servers struct {
	mu    sync.Mutex
	index uint64
	delay time.Duration
	err   error
	tag   string
}

func (s *servers) set(index uint64, delay time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index, s.delay, s.err = index, delay, err
}

func (s *servers) Call(ctx context.Context, _ string, _, out any) error {
	s.mu.Lock()
	index, delay, err := s.index, s.delay, s.err
	s.mu.Unlock()
	if !sleep.For(ctx, delay) {
		return fault.With(fault.Unavailable, ctx.Err())
	}
	*out.(*rpc.ServicesReply) = rpc.ServicesReply{ReadMeta: rpc.ReadMeta{Index: index}, Services: map[string][]string{"web": {s.tag}}}
	return err
}

func withReplies(t *testing.T, test func(s *servers, c *Replies, read func(rpc.ReadOptions) (rpc.ReadMeta, error))) {
	synctest.Test(t, func(t *testing.T) {
		s := &servers{index: 1}
		c, err := NewReplies(s, "dc1", Tokens{}, Pushed{}, nil, maxBytes)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		read := func(opts rpc.ReadOptions) (rpc.ReadMeta, error) {
			opts.Cached = true
			out, err := rpc.Call(t.Context(), c, rpc.CatalogServices, &rpc.ServicesRequest{ReadOptions: opts})
			if err != nil {
				return rpc.ReadMeta{}, err
			}
			return out.ReadMeta, nil
		}
		if _, err := read(rpc.ReadOptions{}); err != nil {
			t.Fatal(err)
		}
		test(s, c, read)
	})
}

func TestSlowServersDoNotFreezeReply(t *testing.T) {
	withReplies(t, func(s *servers, _ *Replies, read func(rpc.ReadOptions) (rpc.ReadMeta, error)) {
		for index := uint64(2); index < 5; index++ {
			s.set(index, 3*patience, nil)
			if meta, err := read(rpc.ReadOptions{}); err != nil || meta.Index != index-1 || !meta.FromMemory {
				t.Errorf("read = %+v, %v, want index %d from memory", meta, err, index-1)
			}
			time.Sleep(5 * patience)
		}
	})
}

func TestBlockingQueryWithoutServers(t *testing.T) {
	withReplies(t, func(s *servers, _ *Replies, read func(rpc.ReadOptions) (rpc.ReadMeta, error)) {
		blocking := rpc.ReadOptions{MinIndex: 1, MaxWait: time.Minute}
		for _, delay := range []time.Duration{0, time.Hour} {
			s.set(1, delay, fault.NoLeader)
			began := time.Now()
			meta, err := read(blocking)
			if took := time.Since(began); err != nil || !meta.NotModified || took < time.Minute || took > 66*time.Second {
				t.Errorf("with a failure after %s: read = %+v, %v after %s, want the last reply after a minute", delay, meta, err, took)
			}
		}
		s.set(1, 0, fault.NoLeader)
		time.AfterFunc(10*time.Second, func() { s.set(2, 0, nil) })
		if meta, err := read(blocking); err != nil || meta.Index != 2 || meta.FromMemory {
			t.Errorf("with servers that return: read = %+v, %v, want index 2 from them", meta, err)
		}
	})
}

func TestRefusalDropsReply(t *testing.T) {
	withReplies(t, func(s *servers, _ *Replies, read func(rpc.ReadOptions) (rpc.ReadMeta, error)) {
		for _, want := range []error{fault.Denied, fault.NoLeader} {
			s.set(1, 0, want)
			if _, err := read(rpc.ReadOptions{}); !errors.Is(err, want) {
				t.Errorf("read = %v, want %v", err, want)
			}
		}
	})
}

func TestMemoryIsBounded(t *testing.T) {
	withReplies(t, func(s *servers, c *Replies, read func(rpc.ReadOptions) (rpc.ReadMeta, error)) {
		s.tag = strings.Repeat("x", maxBytes/8)
		for n := range 10 {
			if _, err := read(rpc.ReadOptions{Filter: strconv.Itoa(n)}); err != nil {
				t.Fatal(err)
			}
		}
		s.set(1, 0, fault.NoLeader)
		_, oldest := read(rpc.ReadOptions{Filter: "0"})
		_, newest := read(rpc.ReadOptions{Filter: "9"})
		if c.last.bytes > maxBytes || oldest == nil || newest != nil {
			t.Errorf("%d bytes, oldest read %v, newest %v; want only the oldest to fail", c.last.bytes, oldest, newest)
		}
	})
}

func TestTokenDisplacesOnlyItsOwnReplies(t *testing.T) {
	withReplies(t, func(s *servers, _ *Replies, read func(rpc.ReadOptions) (rpc.ReadMeta, error)) {
		s.tag = strings.Repeat("x", maxBytes/8)
		for n := range 10 {
			if _, err := read(rpc.ReadOptions{Target: rpc.Target{Token: "busy"}, Filter: strconv.Itoa(n)}); err != nil {
				t.Fatal(err)
			}
		}
		s.set(1, 0, fault.NoLeader)
		if _, err := read(rpc.ReadOptions{}); err != nil {
			t.Errorf("the other token's read fails with %v, want its last reply", err)
		}
	})
}

func TestNewerReplyStays(t *testing.T) {
	withReplies(t, func(s *servers, _ *Replies, read func(rpc.ReadOptions) (rpc.ReadMeta, error)) {
		for _, step := range []struct {
			from        string
			after       time.Duration
			index, want uint64
		}{{"the leader", 0, 9, 9}, {"a lagging server", time.Second, 5, 9}, {"a new cluster", maxLag, 2, 2}} {
			time.Sleep(step.after)
			s.set(step.index, 0, nil)
			if _, err := read(rpc.ReadOptions{}); err != nil {
				t.Fatal(err)
			}
			s.set(0, 0, fault.NoLeader)
			if got, err := read(rpc.ReadOptions{}); err != nil || got.Index != step.want {
				t.Errorf("after a reply of %s, the last reply has the index %d (%v), want %d", step.from, got.Index, err, step.want)
			}
		}
	})
}
