package federation

import (
	"context"
	"errors"
	"io"
	"sync"

	"consul.internal/rpc"
	"consul.internal/rpc/remote"
	"github.com/fxamacker/cbor/v2"
)

// target reports whether a stream must be forwarded to a remote datacenter or the leader and, if
// so, returns a function that opens the onward stream.
func (h inbound) target(ctx context.Context, name string) (func(context.Context) (rpc.Stream, error), bool) {
	dc := rpc.DatacenterFrom(ctx)
	if dc == "" {
		return nil, false
	}
	if h.r.isRemote(dc) {
		return func(ctx context.Context) (rpc.Stream, error) { return h.r.StreamIn(ctx, dc, name) }, true
	}
	id := h.r.deps.Local.LeaderID()
	if id == "" || id == h.r.cfg.NodeID || remote.Hop(ctx) >= remote.MaxHop {
		return nil, false
	}
	return func(ctx context.Context) (rpc.Stream, error) {
		return h.r.StreamTo(remote.WithHop(ctx, remote.MaxHop), id, name)
	}, true
}

// forwardStream forwards messages in both directions until one side closes the stream.
func forwardStream(ctx context.Context, from rpc.Stream, begin func(context.Context) (rpc.Stream, error)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	to, err := begin(ctx)
	if err != nil {
		return errors.Join(err, from.Close())
	}
	var wg sync.WaitGroup
	wg.Go(func() { // messages from the client
		_ = copyMessages(from, to) // the other direction reports the error
		_ = to.Close()
	})
	err = copyMessages(to, from)
	cerr := errors.Join(from.Close(), to.Close())
	wg.Wait()
	if errors.Is(err, io.EOF) {
		return cerr // closed normally
	}
	return errors.Join(err, cerr)
}

// copyMessages forwards messages without decoding them.
func copyMessages(from, to rpc.Stream) error {
	for {
		var message cbor.RawMessage
		if err := from.Recv(&message); err != nil {
			return err
		}
		if err := to.Send(message); err != nil {
			return err
		}
	}
}
