package gossip

import (
	"context"
	"errors"
	"sync"
	"time"

	"consul.internal/internal/notify"
	"go.uber.org/zap"
)

const (
	// providerPause is the minimum interval between requests to cloud providers, whose rate
	// limits apply to a whole account.
	providerPause = 5 * time.Second
	// providerRest is the minimum interval between requests to cloud providers after the agent has joined.
	providerRest = 10 * time.Minute
	// providerWait is how long a join attempt waits for the providers before going on without them.
	providerWait = 2 * time.Second
)

// providers resolves the items of retry_join that name a cloud provider, in the background.
type providers struct {
	items []string
	ask   func(ctx context.Context, item string) ([]string, error)
	done  chan struct{} // signals a new result
	log   *zap.Logger
	wg    sync.WaitGroup

	mu    sync.Mutex
	busy  bool
	at    time.Time // time of the last result
	found []string
	err   error
}

// hosts returns the cached addresses. If they are older than maxAge, it first starts a refresh and waits up to providerWait for the
// result.
func (p *providers) hosts(ctx context.Context, maxAge time.Duration) ([]string, error) {
	if len(p.items) == 0 {
		return nil, nil
	}
	if p.begin(maxAge) {
		p.wg.Go(func() { p.refresh(ctx) })
		select {
		case <-p.done:
		case <-time.After(providerWait):
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.at.IsZero() {
		return nil, errors.New("the cloud provider has not answered yet with addresses to join")
	}
	return p.found, p.err
}

func (p *providers) begin(maxAge time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.busy || time.Since(p.at) < maxAge {
		return false
	}
	p.busy = true
	return true
}

func (p *providers) refresh(ctx context.Context) {
	var found []string
	var errs []error
	for _, item := range p.items {
		hosts, err := p.ask(ctx, item)
		found, errs = append(found, hosts...), append(errs, err)
	}
	err := errors.Join(errs...)
	p.mu.Lock()
	if err != nil && p.err == nil && ctx.Err() == nil { // warn even if other items of retry_join work
		p.log.Warn("could not get addresses to join from a cloud provider; retrying", zap.Error(err))
	}
	p.busy, p.at, p.found, p.err = false, time.Now(), found, err
	p.mu.Unlock()
	notify.Signal(p.done)
}
