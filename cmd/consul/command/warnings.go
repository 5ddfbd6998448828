package command

import (
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"

	"consul.internal/internal/warning"
)

// warningPrinter is a transport that prints the warnings of each response on standard error.
type warningPrinter struct {
	http.RoundTripper
	app *App
	mu  sync.Mutex // a command may send several requests at once
	// last holds the warnings of the previous response, so that a write does not repeat the warnings of its dry run.
	last warning.List
}

func (p *warningPrinter) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := p.RoundTripper.RoundTrip(r)
	if err != nil {
		if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
			err = noAgent{err}
		}
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	list := warning.From(resp.Header)
	for _, w := range list {
		if !slices.Contains(p.last, w) {
			p.app.Fail("Warning: %s", w)
		}
	}
	if len(list) > 0 || r.Method != http.MethodGet { // a read may lie between the two
		p.last = list
	}
	return resp, nil
}
