package httpapi

import (
	"net/http"
	"sync/atomic"

	"consul.internal/internal/fault"
)

const (
	// largeHeader is the size up to which headers are not counted. Ordinary ones have a
	// tenth of it.
	largeHeader = 8 << 10
	// MaxHeaders limits the memory for the large headers of all current requests
	// together. A blocking query keeps its header for minutes.
	MaxHeaders = 16 << 20
	// MaxWaiting limits the memory for incomplete headers.
	MaxWaiting = 16 << 20
)

// largeHeaders counts the bytes of large headers.
type largeHeaders struct{ held atomic.Int64 }

// Hold counts the header of a request until release is called. It fails if there are too
// many large headers.
func (h *largeHeaders) Hold(r *http.Request) (release func(), err error) {
	size := len(r.RequestURI)
	for name, values := range r.Header {
		for _, v := range values {
			size += len(name) + len(v)
		}
	}
	if size <= largeHeader {
		return func() {}, nil
	}
	all := h.held.Add(int64(size))
	release = func() { h.held.Add(-int64(size)) }
	if all > MaxHeaders {
		return release, fault.Newf(fault.RateLimited, "too many requests with large headers at once at this agent's HTTP API; try again later")
	}
	return release, nil
}
