package gossip

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/serf/serf"
	"go.uber.org/zap"

	"consul.internal/internal/fault"
)

// A request is broadcast to all members, and each member acknowledges it. Requests are sent as serf queries rather than user
// events, so only a member of the pool can send them.

// maxRequests limits the queue of requests that wait for their handler. Further requests are dropped without an acknowledgment.
const maxRequests = 64

// Request runs the handler Deps.Requests[name] on all members, including the local one. It waits for the given members to
// acknowledge, and returns the sorted names of the members that did not answer in time.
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

// serveRequests handles and acknowledges one request at a time, until the pool is closed.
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
