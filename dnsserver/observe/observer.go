package observe

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"sync"

	"go.uber.org/zap"
)

type Deps struct {
	Logger   *zap.Logger
	Identity string // identity of the server in dnstap frames
	Version  string
	// Dial connects to a Unix socket. Optional; the default is a net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Observer passes exchanges to dnstap and the query log. A nil Observer does nothing.
type Observer struct {
	tap  *tap            // nil if disabled
	log  *querylog       // nil if disabled
	ctx  context.Context // canceled by Close
	end  context.CancelFunc
	once sync.Once
	wg   sync.WaitGroup
	err  error
}

// Open starts the configured outputs. It returns nil if there are none.
func Open(cfg Config, deps Deps) (*Observer, error) {
	if err := cfg.Validate(); err != nil || !cfg.On() {
		return nil, err
	}
	o := &Observer{}
	o.ctx, o.end = context.WithCancel(context.Background())
	if cfg.QueryLog.rate() > 0 {
		l, err := openLog(cfg.QueryLog, deps.Logger)
		if err != nil {
			o.end()
			return nil, err
		}
		o.log = l
		o.wg.Go(func() { l.run(o.ctx.Done()) })
	}
	if cfg.Tap.Socket != "" {
		dial := deps.Dial
		if dial == nil {
			dial = new(net.Dialer).DialContext
		}
		o.tap = &tap{cfg: cfg.Tap, identity: deps.Identity, version: deps.Version, dial: dial, log: deps.Logger, queue: newQueue()}
		o.wg.Go(func() { o.tap.run(o.ctx) })
	}
	return o, nil
}

// Outputs records which outputs Sample selected for an exchange.
type Outputs struct{ tap, log bool }

// Any reports whether at least one output is selected.
func (w Outputs) Any() bool { return w.tap || w.log }

// Sample randomly selects the outputs for the next exchange, using the configured sampling rates.
func (o *Observer) Sample() Outputs {
	if o == nil {
		return Outputs{}
	}
	return Outputs{
		tap: o.tap != nil && (o.tap.cfg.Sample <= 1 || rand.IntN(o.tap.cfg.Sample) == 0),
		log: o.log != nil && rand.IntN(o.log.cfg.rate()) == 0,
	}
}

// Record queues a copy of e for each selected output. It never blocks.
func (o *Observer) Record(w Outputs, e *Exchange) {
	if w.tap {
		o.tap.put(e)
	}
	if w.log {
		o.log.put(e)
	}
}

// Counts reports how many exchanges each output has written and dropped.
type Counts struct{ Tapped, TapDropped, Logged, LogDropped uint64 }

func (o *Observer) Counts() (c Counts) {
	if o == nil {
		return c
	}
	if o.tap != nil {
		c.Tapped, c.TapDropped = o.tap.written.Load(), o.tap.dropped.Load()
	}
	if o.log != nil {
		c.Logged, c.LogDropped = o.log.written.Load(), o.log.dropped.Load()
	}
	return c
}

// Close flushes buffered exchanges and stops the outputs. Exchanges
// recorded afterwards are discarded.
func (o *Observer) Close() error {
	if o == nil {
		return nil
	}
	o.once.Do(func() {
		o.end()
		o.wg.Wait()
		if o.log != nil {
			o.err = errors.Join(o.err, o.log.close())
		}
	})
	return o.err
}
