package remote

import (
	"context"
	"net"
	"sync"
	"time"
)

// dialParallel calls Dial and starts another attempt every redialInterval until one finishes. It
// returns the first result, even if that is an error.
func (c *Conn) dialParallel(ctx context.Context, addr string) (net.Conn, error) {
	type answer struct {
		conn net.Conn
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	answers := make(chan answer)
	var tries sync.WaitGroup
	defer tries.Wait()
	defer cancel() // must run before tries.Wait
	tick := time.NewTicker(redialInterval)
	defer tick.Stop()
	for {
		tries.Go(func() {
			conn, err := c.cfg.Dial(ctx, addr)
			select {
			case answers <- answer{conn, err}:
			case <-ctx.Done():
				if err == nil {
					_ = conn.Close() // another attempt was faster
				}
			}
		})
		select {
		case a := <-answers:
			return a.conn, a.err
		case <-tick.C:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
