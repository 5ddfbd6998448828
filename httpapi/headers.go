package httpapi

import (
	"net/http"
	"sync/atomic"

	"consul.internal/internal/fault"
)

const (
	// largeHeader is the size above which a request's headers count toward MaxHeaders. Typical
	// headers are a tenth of this size.
	largeHeader = 8 << 10
	// MaxHeaders limits the total memory used by the large headers of in-flight requests.
	// A blocking query can hold its headers for minutes.
	MaxHeaders = 16 << 20
	// MaxWaiting limits the total memory used by partially received headers.
	MaxWaiting = 16 << 20
)

// largeHeaders tracks the memory used by the large headers of in-flight requests.
type largeHeaders struct{ held atomic.Int64 }

// Hold counts r's headers, if they are large, toward MaxHeaders until release is called. It
// returns an error if that limit is exceeded.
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
		return release, fault.Newf(fault.RateLimited,
			"too many requests with large headers at once at this agent's HTTP API; try again later")
	}
	return release, nil
}
