package command

import (
	"net/http"
	"sync"

	"consul.internal/internal/warning"
)

// warningPrinter is a transport that prints the warnings of each response on standard error.
type warningPrinter struct {
	http.RoundTripper
	app *App
	mu  sync.Mutex // a command may send several requests at once
}

// RoundTrip implements http.RoundTripper.
func (p *warningPrinter) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := p.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range warning.From(resp.Header) {
		p.app.Fail("Warning: %s", w)
	}
	return resp, nil
}
