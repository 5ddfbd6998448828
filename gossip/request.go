package gossip

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/serf/serf"
	"go.uber.org/zap"

	"consul.internal/internal/fault"
)

// A request goes to all members, and each confirms it. It is a query of serf, which is another type of message than a user event.
// Only a member can therefore send one.

// maxRequests is how many requests may wait for their handler. Further ones are not confirmed.
const maxRequests = 64

// Request calls Deps.Requests[name] at all members, including this one. It waits for the given members, and returns those that have
// not confirmed in time, sorted.
func (p *Pool) Request(ctx context.Context, name string, payload []byte, members []string) (silent []string, err error) {
	if err := p.usable(); err != nil {
		return nil, err
	}
	missing := map[string]bool{}
	for _, m := range members {
		missing[m] = true
	}
	p.filter.pace.messagePending()
	answers, err := p.serf.Query(name, payload, &serf.QueryParam{Timeout: max(p.serf.DefaultQueryTimeout(), keyTimeout)})
	if err != nil {
		return nil, fault.With(fault.Unavailable, err)
	}
	defer answers.Close()
	for open := true; open && len(missing) > 0; {
		var a serf.NodeResponse
		select {
		case a, open = <-answers.ResponseCh():
			delete(missing, a.From)
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-p.ctx.Done():
			return nil, errClosed
		}
	}
	return slices.Sorted(maps.Keys(missing)), nil
}

// queueRequest hands a request to serveRequests. It ignores other events.
func (p *Pool) queueRequest(e serf.Event) {
	if q, ok := e.(*serf.Query); ok && p.handlers[q.Name] != nil {
		select {
		case p.requests <- q:
		default:
		}
	}
}

// serveRequests handles and confirms one request at a time, until the pool is closed.
func (p *Pool) serveRequests() {
	for {
		select {
		case q := <-p.requests:
			p.handlers[q.Name](q.Payload)
			if err := q.Respond(nil); err != nil {
				p.log.Debug("could not confirm a request of another member", zap.String("request", q.Name), zap.Error(err))
			}
		case <-p.ctx.Done():
			return
		}
	}
}
