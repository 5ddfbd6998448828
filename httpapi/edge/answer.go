package edge

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

const tooLarge = "Request body too large, max size: " + "1048576 bytes."

// Status is an error with an HTTP status.
type Status struct {
	Code int
	Text string
}

func (e *Status) Error() string { return e.Text }

// Failed returns an error with the given HTTP status code and message.
func Failed(code int, text string) error { return &Status{code, text} }

// BadRequest returns an error with status 400.
func BadRequest(text string) error { return &Status{http.StatusBadRequest, text} }

// remoteError wraps an error returned by an RPC. Consul reports most such errors with status
// 500, even when the request was invalid.
type remoteError struct{ error }

func (e remoteError) Unwrap() error { return e.error }

// Remote marks err as having come from an RPC, which affects its HTTP status. It returns nil if
// err is nil.
func Remote(err error) error {
	if err == nil {
		return nil
	}
	return remoteError{err}
}

// StatusOf returns the HTTP status for an error.
func StatusOf(err error) int {
	if e, ok := errors.AsType[*Status](err); ok {
		return e.Code
	}
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return http.StatusRequestEntityTooLarge
	}
	kind := fault.Of(err)
	if _, ok := errors.AsType[remoteError](err); ok && kind != fault.Denied && kind != fault.RateLimited && kind != fault.Overloaded {
		return http.StatusInternalServerError
	}
	switch kind {
	case fault.Invalid:
		return http.StatusBadRequest
	case fault.Denied:
		return http.StatusForbidden
	case fault.NotFound:
		return http.StatusNotFound
	case fault.Conflict:
		return http.StatusConflict
	case fault.RateLimited:
		return http.StatusTooManyRequests
	case fault.Overloaded:
		return http.StatusServiceUnavailable
	default: // no leader, no route, unavailable, unknown outcome: 500 as in Consul
		return http.StatusInternalServerError
	}
}

// TextOf returns the error text for the client.
func TextOf(r *http.Request, err error) string {
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok && StatusOf(err) == http.StatusRequestEntityTooLarge {
		return tooLarge
	}
	if errors.Is(err, context.Canceled) && context.Cause(r.Context()) != nil {
		return context.Cause(r.Context()).Error()
	}
	return err.Error()
}

// writeTimeout limits how long a client may take to read a response, because the response stays
// in memory until it has been read.
const writeTimeout = 60 * time.Second

// timedWriter is a ResponseWriter with its own write timeout.
type timedWriter struct {
	http.ResponseWriter
	timeout time.Duration
}

func (t *timedWriter) Unwrap() http.ResponseWriter { return t.ResponseWriter }

// WithWriteTimeout returns a writer for which LimitWriting uses timeout in place of writeTimeout.
func WithWriteTimeout(w http.ResponseWriter, timeout time.Duration) http.ResponseWriter {
	return &timedWriter{w, timeout}
}

// writeTimeoutOf returns the write timeout of w, or of a writer that w wraps.
func writeTimeoutOf(w http.ResponseWriter) time.Duration {
	switch w := w.(type) {
	case *timedWriter:
		return w.timeout
	case interface{ Unwrap() http.ResponseWriter }:
		return writeTimeoutOf(w.Unwrap())
	}
	return writeTimeout
}

// LimitWriting starts w's write timeout. It ignores errors, because test recorders do not support deadlines.
func LimitWriting(w http.ResponseWriter) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeoutOf(w)))
}

// Plain writes a plain-text response with the given status code.
func Plain(w http.ResponseWriter, status int, text string) {
	LimitWriting(w)
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text) // an error means that the client has disconnected
}

// WithStatus is a response value with a status other than 200.
type WithStatus struct {
	Code  int
	Value any
}

// WithCode wraps a handler's result so that it is sent with the given status code instead of 200.
func WithCode(code int, value any) any { return WithStatus{code, value} }

// Raw is a response body that is not encoded as JSON.
type Raw []byte

// SentResponse is returned by handlers that have already sent the response.
type SentResponse struct{}

// List returns items, or an empty slice if items is nil, so that it encodes as [] and not null.
func List[T any](items []T) []T {
	if items == nil {
		return []T{}
	}
	return items
}

// Flat returns an instance in the form of /v1/catalog/service/.
func Flat(i *catalog.Instance) *catalog.ServiceNode {
	flat := i.Flat()
	if flat.ServiceMeta == nil {
		flat.ServiceMeta = map[string]string{} // encode as {} rather than null, as Consul does
	}
	return flat
}

// Reply constrains a type parameter to a pointer to the reply of a read RPC. The compiler infers the type from the rpc.Method
// argument.
type Reply[Resp any] interface {
	*Resp
	Meta() *rpc.ReadMeta
}

// Read calls the read RPC m and sets the response headers from the reply's metadata.
func Read[Req, Resp any, P Reply[Resp]](w http.ResponseWriter, r *http.Request, c rpc.Caller,
	m rpc.Method[Req, Resp], in *Req) (*Resp, error) {
	out, err := rpc.Call(r.Context(), c, m, in)
	if err != nil {
		return nil, Remote(err)
	}
	SetMeta(w, r, P(out).Meta())
	return out, nil
}
