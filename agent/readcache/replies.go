package readcache

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/internal/memo"
	"consul.internal/model/query"
	"consul.internal/rpc"
	"consul.internal/rpc/codec"
)

const (
	// patience is how long a read waits for the servers if the last reply could answer it. It is also the pause between the
	// attempts of a blocking query.
	patience = time.Second
	// decodedBytes is about the memory that a request takes for each byte of a reply that it repeats.
	decodedBytes = 4
	// maxRefreshes limits the reads that run in the background.
	maxRefreshes = 256
)

// Replies sends cached reads to the servers, and repeats the last reply to the same request and token while no server answers, or
// while Pushed confirms it. It covers the operations that Consul caches. It is safe for concurrent use.
//
// A call without servers can take many seconds to fail, so a read that has a last reply waits only for the time of patience. But
// the servers may just be slow, and then the reply must not freeze. The read is therefore repeated in the background, without that
// limit. The datacenter counts as silent until a background read ends or any read succeeds. Meanwhile, other reads do not wait at
// all, and only start their own background read.
type Replies struct {
	next       rpc.Caller
	datacenter string
	tokens     Tokens
	pushed     Pushed
	clock      boottime.Clock
	codec      *codec.Codec
	last       store
	regexps    query.Regexps
	// decoded has recent replies. Their readers share the records, and so the HTTP API's encoding.
	decoded memo.Table[*byte, any]

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu         sync.Mutex
	refreshing map[key]bool
	silent     map[string]bool // by datacenter

	flights flights
}

// NewReplies returns the Replies of an agent in the given datacenter. It keeps up to maxBytes of replies. The caller must close it.
func NewReplies(next rpc.Caller, datacenter string, tokens Tokens, pushed Pushed, clock boottime.Clock,
	maxBytes int) (*Replies, error) {
	with, err := codec.New()
	if err != nil {
		return nil, err
	}
	c := &Replies{
		next: next, datacenter: datacenter, tokens: tokens, pushed: pushed, clock: clock, codec: with,
		last:       store{maxBytes: maxBytes, entries: map[key]stored{}, owned: map[owner]*shelf{}},
		refreshing: map[key]bool{}, silent: map[string]bool{},
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// Close ends the reads that run in the background.
func (c *Replies) Close() error {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.wg.Wait()
	return nil
}

func (c *Replies) Call(ctx context.Context, method string, in, out any) error {
	if opts := rpc.ReadOf(in); opts == nil || !opts.Cached {
		return c.forward(ctx, method, in, out)
	}
	switch method {
	case rpc.CatalogDatacenters.Name:
		return serve(ctx, c, rpc.CatalogDatacenters, in, out)
	case rpc.CatalogServices.Name:
		return serve(ctx, c, rpc.CatalogServices, in, out)
	case rpc.CatalogService.Name:
		return serve(ctx, c, rpc.CatalogService, in, out)
	case rpc.HealthService.Name:
		return serve(ctx, c, rpc.HealthService, in, out)
	case rpc.QueryExecute.Name:
		return serve(ctx, c, rpc.QueryExecute, in, out)
	}
	return c.forward(ctx, method, in, out)
}

// forward passes a call to the servers. If the result shows that the call's token is not valid, forward drops the token's replies.
// It also tells the agent's token cache, because the servers check the tokens of forwarded calls.
func (c *Replies) forward(ctx context.Context, method string, in, out any) error {
	err := c.next.Call(ctx, method, in, out)
	if endsToken(method, in, err) {
		target := cmp.Or(rpc.DatacenterOf(in), c.datacenter)
		// A remote datacenter speaks only for itself: it may have blocked the token, or may not have replicated it yet.
		c.last.dropOwned(ownerOf(rpc.TokenOf(in)), func(e *entry) bool { return target == c.datacenter || target == e.target })
		if target == c.datacenter && c.tokens.Refused != nil {
			c.tokens.Refused(rpc.TokenOf(in), errors.Is(err, fault.BlockedToken))
		}
	}
	return err
}

// serve performs one cached read of the operation m.
func serve[Req, Resp any](ctx context.Context, c *Replies, m rpc.Method[Req, Resp], in, out any) error {
	req, isRequest := in.(*Req)
	reply, isReply := out.(*Resp)
	if !isRequest || !isReply {
		return c.forward(ctx, m.Name, in, out)
	}
	opts := *rpc.ReadOf(req)
	r := &read[Req, Resp]{
		Replies: c, method: m, request: *req, key: keyOf(m.Name, *req), token: opts.Token, target: cmp.Or(opts.Datacenter, c.datacenter),
	}
	if m.Name == rpc.QueryExecute.Name || m.Name == rpc.CatalogDatacenters.Name { // Consul ignores the header on the other routes
		r.control = opts.CacheControl
	}
	got, err := r.answer(ctx, opts.MinIndex, opts.MaxWait)
	if err != nil {
		return err
	}
	*reply = *got
	return nil
}

// keyOf returns the key of a request. It ignores the parameters of blocking queries, Cache-Control, and the address of the client.
func keyOf[Req any](method string, req Req) key {
	opts := rpc.ReadOf(&req)
	opts.MinIndex, opts.MaxWait, opts.CacheControl = 0, 0, nil
	if q, ok := any(&req).(*rpc.QueryExecuteRequest); ok {
		q.Origin.IP = ""
	}
	return requestKey(method, req)
}

// unanswered reports whether err means that no server has answered.
func unanswered(err error) bool {
	switch fault.Of(err) {
	case fault.Unavailable, fault.NoLeader, fault.NotLeader, fault.NoRoute, fault.Unknown:
		return true
	}
	return false
}

// refused reports whether err is an answer of the servers that outdates the last reply.
func refused(err error) bool {
	switch fault.Of(err) {
	case fault.Denied, fault.NotFound, fault.Invalid:
		return true
	}
	return false
}

func (c *Replies) isSilent(datacenter string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.silent[datacenter]
}

func (c *Replies) heardFrom(datacenter string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.silent, datacenter)
}

// refresh runs fetch in the background, unless the same request runs already, or too many others do. The datacenter is silent
// while fetch runs.
func (c *Replies) refresh(k key, datacenter string, fetch func(context.Context)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	started := c.start(k, func(ctx context.Context) {
		fetch(ctx)
		c.heardFrom(datacenter)
	})
	if started {
		c.silent[datacenter] = true
	}
}

// start is like refresh, but leaves the datacenter as it is. It reports whether fetch runs. The caller holds c.mu.
func (c *Replies) start(k key, fetch func(context.Context)) bool {
	if c.ctx.Err() != nil || c.refreshing[k] || len(c.refreshing) >= maxRefreshes {
		return false
	}
	c.refreshing[k] = true
	c.wg.Go(func() {
		fetch(c.ctx)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.refreshing, k)
	})
	return true
}
