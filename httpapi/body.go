package httpapi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
)

const (
	// maxBody is the limit for request bodies without a configured limit. A registration
	// with a thousand tags is smaller.
	maxBody = 1 << 20
	// maxBodies is the limit for all request bodies in memory together. A hundred of the
	// largest fit.
	maxBodies = 64 << 20
	// initialBuffer is the largest buffer that is allocated before data arrives, because
	// Content-Length cannot be trusted.
	initialBuffer = 64 << 10
	// bodyTimeout bounds the time in which a client must send the body.
	bodyTimeout = 60 * time.Second
)

// bodies counts the bytes of all request bodies in memory.
type bodies struct {
	held    atomic.Int64
	refused atomic.Pointer[[]byte] // buffer of the last rejected body, reused so that many of them cause no garbage
}

// bodyLimit is the largest length of a request body.
type bodyLimit struct {
	bytes   int64
	setting string // configuration key of the limit; "" if it is fixed
}

// limitOf returns the limit for the body of a request.
func limitOf(cfg *Config, r *http.Request) bodyLimit {
	switch {
	case strings.HasPrefix(r.URL.Path, "/v1/kv/"):
		return bodyLimit{cfg.KVMaxValueSize, "kv_max_value_size"}
	case r.URL.Path == "/v1/txn":
		return bodyLimit{max(cfg.TxnMaxReqLen, cfg.KVMaxValueSize), "txn_max_req_len"}
	case cfg.UI && strings.HasPrefix(r.URL.Path, cfg.Pages.At()) && strings.HasSuffix(r.URL.Path, "/kv/"):
		return bodyLimit{bytes: maxBody + 6*cfg.KVMaxValueSize} // a form sends a line end as %0D%0A
	default:
		return bodyLimit{bytes: maxBody}
	}
}

// exceeded returns the error for a longer body. size is -1 if it is unknown.
func (l bodyLimit) exceeded(size int64) error {
	if l.setting == "" {
		return &http.MaxBytesError{Limit: l.bytes}
	}
	about := ""
	if size >= 0 {
		about = fmt.Sprintf("(%d bytes)", size)
	}
	return edge.Failed(http.StatusRequestEntityTooLarge, fmt.Sprintf(
		"Request body%s too large, max size: %d bytes. See https://developer.hashicorp.com/docs/agent/config/config-files#%s.", about, l.bytes, l.setting))
}

// read reads the whole body of a request, so that a truncated, slow or large body changes
// nothing. done releases its memory.
func (b *bodies) read(w http.ResponseWriter, r *http.Request, limit bodyLimit) (done func(), err error) {
	if r.ContentLength > limit.bytes {
		return func() {}, limit.exceeded(r.ContentLength)
	}
	if r.Body == nil || r.Body == http.NoBody || r.ContentLength == 0 {
		return func() {}, nil
	}
	if enc := r.Header.Get("Content-Encoding"); enc != "" && !strings.EqualFold(enc, "identity") {
		// Consul does not decompress bodies either, and a small one could expand to a large one.
		return func() {}, edge.BadRequest("a body with Content-Encoding " + strconv.Quote(enc) + " is not accepted; send it uncompressed")
	}
	rc := http.NewResponseController(w)
	// The deadline is reset after the body, because it would end a blocking query.
	// The recorders of tests do not support deadlines.
	_ = rc.SetReadDeadline(time.Now().Add(bodyTimeout))
	defer func() { _ = rc.SetReadDeadline(time.Time{}) }()
	in := &countingReader{r: http.MaxBytesReader(w, r.Body, limit.bytes), all: &b.held}
	done = func() { b.held.Add(-in.n) }
	var room []byte
	most := limit.bytes
	if r.ContentLength > 0 {
		room = make([]byte, 0, min(r.ContentLength+1, initialBuffer))
		most = r.ContentLength // the buffer never grows beyond the announced length
	} else if last := b.refused.Swap(nil); last != nil {
		room = *last
	}
	body, err := readAll(in, room, most)
	if err != nil {
		body = body[:0]
		b.refused.Store(&body)
		if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
			return done, limit.exceeded(-1)
		}
		return done, err
	}
	r.Body = bufferedBody{bytes.NewBuffer(body)}
	return done, nil
}

// readAll reads a body into room, which doubles as needed up to limit+1 bytes.
func readAll(r io.Reader, room []byte, limit int64) ([]byte, error) {
	room = room[:0]
	for {
		if len(room) == cap(room) {
			grown := make([]byte, len(room), min(max(2*cap(room), 4<<10), max(int(limit), len(room))+1))
			copy(grown, room)
			room = grown
		}
		n, err := r.Read(room[len(room):cap(room)])
		room = room[:len(room)+n]
		if err == io.EOF {
			return room, nil
		}
		if err != nil {
			return room, err
		}
	}
}

// bufferedBody is a body in memory. edge.Body returns it without a copy.
type bufferedBody struct{ *bytes.Buffer }

func (bufferedBody) Close() error { return nil }

// countingReader adds the bytes that it reads to a sum, and fails when the sum exceeds
// maxBodies.
type countingReader struct {
	r   io.Reader
	all *atomic.Int64
	n   int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	if c.all.Add(int64(n)) > maxBodies {
		return n, fault.Newf(fault.RateLimited, "too many large requests at once at this agent's HTTP API; try again later")
	}
	return n, err
}
