package httpapi

import (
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
	// maxBody is the default size limit for request bodies that have no endpoint-specific limit. It is enough for a registration
	// with a thousand tags.
	maxBody = 1 << 20
	// maxBodies limits the combined size of all request bodies held in memory. It allows for
	// a hundred KV values of the default maximum size.
	maxBodies = 64 << 20
	// initialBuffer is the largest buffer that is allocated before data arrives, because
	// Content-Length cannot be trusted.
	initialBuffer = 64 << 10
	// bodyTimeout is how long a client has to send the request body.
	bodyTimeout = 60 * time.Second
)

// bodies counts the bytes of all request bodies in memory.
type bodies struct {
	held    atomic.Int64
	refused atomic.Pointer[[]byte] // buffer of the last rejected body, reused so that repeated rejections create no garbage
}

// bodyLimit is the maximum size of a request body.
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
		return bodyLimit{bytes: maxBody + 6*cfg.KVMaxValueSize} // a form encodes each newline as six bytes, %0D%0A
	case cfg.MaxBodySize > 0:
		return bodyLimit{cfg.MaxBodySize, "http_max_request_body_size"}
	default:
		return bodyLimit{bytes: maxBody}
	}
}

// exceeded returns the error for a body that is over the limit. A size of -1 means unknown.
func (l bodyLimit) exceeded(size int64) error {
	if l.setting == "" {
		return &http.MaxBytesError{Limit: l.bytes}
	}
	about := ""
	if size >= 0 {
		about = fmt.Sprintf("(%d bytes)", size)
	}
	return edge.Failed(http.StatusRequestEntityTooLarge, fmt.Sprintf(
		"Request body%s too large, max size: %d bytes. See limits.%s in docs/reference/configuration.md.",
		about, l.bytes, l.setting))
}

// read buffers the entire request body, so that a truncated, slow or oversized body is rejected
// before any handler runs. The caller must call done to release the reserved memory.
func (b *bodies) read(w http.ResponseWriter, r *http.Request, limit bodyLimit, timeout time.Duration) (done func(), err error) {
	if r.ContentLength > limit.bytes {
		return func() {}, limit.exceeded(r.ContentLength)
	}
	if r.Body == nil || r.Body == http.NoBody || r.ContentLength == 0 {
		return func() {}, nil
	}
	if enc := r.Header.Get("Content-Encoding"); enc != "" && !strings.EqualFold(enc, "identity") {
		// Consul does not decompress bodies either, and a small compressed body could expand to a huge size.
		return func() {}, edge.BadRequest("a body with Content-Encoding " + strconv.Quote(enc) + " is not accepted; send it uncompressed")
	}
	rc := http.NewResponseController(w)
	// Clear the deadline once the body is read, or it would abort a blocking query.
	// Errors are ignored because test recorders do not support deadlines.
	_ = rc.SetReadDeadline(time.Now().Add(timeout))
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
	r.Body, r.ContentLength = edge.BufferedBody(body), int64(len(body))
	return done, nil
}

// readAll reads r to EOF into the given buffer, doubling it as needed up to limit+1 bytes.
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

// countingReader adds the number of bytes it reads to a shared total, and fails once that total
// exceeds maxBodies.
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
