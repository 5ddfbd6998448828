package edge

import (
	"bytes"
	"context"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"

	"consul.internal/internal/cpu"
	"consul.internal/internal/memory"
	"consul.internal/rpc"
)

const (
	// GzipFrom is the minimum size of a response worth compressing. Smaller responses fit in a single packet anyway.
	GzipFrom = 1400
	// gzipLevel is the fastest level whose lists are at most a third longer than those of compress/gzip's default level.
	gzipLevel = 5
	// lengthKnown is the largest body for which net/http sets Content-Length itself. Setting
	// the header explicitly on small responses makes waking a blocking query 10% slower.
	lengthKnown = 2048
	// writeChunk is how much of a long body is written between two passes of the turnstile. With TLS, a write is work for the CPU.
	writeChunk = 256 << 10
	// indent is one level of ?pretty.
	indent = "    "
)

// ErrBrokenOff marks the error of a response that has begun. Only closing the connection can still tell the client.
var ErrBrokenOff = errors.New("the response has broken off")

// response sends one value as JSON, indented and compressed if the client asks for it. No write holds a turn, and a large response
// holds a share of the agent's memory.Replies.
type response struct {
	*Base
	w      http.ResponseWriter
	ctx    context.Context
	status int
	pretty bool
	mayZip bool

	share *memory.Share // nil until the response turns out to be large

	// The other fields are for a response that is sent in parts.
	begun    bool
	unframed net.Conn      // see unframedConn
	writing  time.Duration // how long the client has taken so far
	zip      *gzip.Writer  // compresses into zipped
	part     bytes.Buffer
	// zipped holds what zip has produced since the last write.
	zipped bytes.Buffer
}

func (b *Base) newResponse(w http.ResponseWriter, r *http.Request, status int) *response {
	if h := w.Header(); h.Get("Content-Type") == "" {
		SetHeaders(h, "Content-Type", "application/json")
	}
	return &response{
		Base: b, w: w, ctx: r.Context(), status: status, pretty: Has(r, "pretty"),
		mayZip: strings.Contains(r.Header.Get("Accept-Encoding"), "gzip"), unframed: unframedConn(r),
	}
}

// Answer sends the result of a handler. After an error it has sent nothing, unless the error is ErrBrokenOff.
func (b *Base) Answer(w http.ResponseWriter, r *http.Request, v any) error {
	status := http.StatusOK
	if ws, ok := v.(WithStatus); ok {
		status, v = ws.Code, ws.Value
	}
	p := b.newResponse(w, r, status)
	defer func() {
		if p.share != nil {
			p.share.Release()
		}
	}()
	return p.send(v)
}

func (p *response) send(v any) error {
	switch v := v.(type) {
	case nil:
		LimitWriting(p.w)
		p.w.WriteHeader(p.status)
		return nil
	case Raw:
		return p.sendWhole(v)
	case *EncodedResponse:
		if !p.pretty {
			if err := p.sendShared(v); !errors.Is(err, errNoRoom) {
				return err
			}
		}
		return p.send(v.plain())
	}
	if size := cpu.SizeOf(v); size >= cpu.Long {
		return p.sendLong(v, size)
	}
	body, err := Encode(p.ctx, v, p.pretty)
	if err != nil {
		return err
	}
	return p.sendWhole(body)
}

// Encode returns the JSON of v as a whole.
func Encode(ctx context.Context, v any, pretty bool) ([]byte, error) {
	return cpu.Compute(ctx, cpu.SizeOf(v), func() ([]byte, error) {
		if !pretty {
			return json.Marshal(v)
		}
		body, err := json.MarshalIndent(v, "", indent)
		return append(body, '\n'), err
	})
}

// Marshal is like json.Marshal for a value whose JSON has about size bytes. For a large value, json.Marshal allocates five times that
// size while its buffer grows, unless its pool happens to hold a large buffer.
func Marshal[T any](v T, size int) ([]byte, error) {
	if size < memory.Small {
		return json.Marshal(v)
	}
	b := bytes.NewBuffer(make([]byte, 0, size+size/2))
	err := jsonv2.MarshalWrite(b, v, json.DefaultOptionsV1())
	return bytes.Clone(b.Bytes()), err // callers keep the result, and count only its length
}

// claim returns the response's share. It starts with the memory of the call that has fetched the value, if there was one.
func (p *response) claim() *memory.Share {
	if p.share == nil {
		p.share = p.Memory.OrDefault().Claim(p.ctx)
	}
	return p.share
}

// reserve waits for a share, unless the response has one. The response has about length bytes.
func (p *response) reserve(bytes, length int) error {
	if share := p.claim(); share.Bytes() > 0 || share.Grow(bytes) {
		return nil
	}
	if err := p.share.Wait(p.ctx, bytes, length); err != nil {
		return memory.Busy(err)
	}
	return nil
}

// sendWhole sends a body that belongs to this response alone.
func (p *response) sendWhole(body []byte) (err error) {
	zipped := p.mayZip && len(body) >= GzipFrom
	if zipped {
		if body, err = cpu.Compute(p.ctx, len(body), func() ([]byte, error) { return p.compress(body), nil }); err != nil {
			return err
		}
	}
	if len(body) >= memory.Small {
		p.claim().Set(max(p.share.Bytes(), len(body)))
	}
	p.writeBody(body, zipped)
	return nil
}

// sendShared sends a body that other responses may share. It returns errNoRoom if that body would take too much memory.
func (p *response) sendShared(e *EncodedResponse) error {
	own := 0
	if e.size >= cpu.Long {
		own = p.claim().Bytes()
	}
	body, err := e.JSON(p.ctx, p.share)
	if len(body) >= memory.Small {
		defer e.hold(p.Memory.OrDefault().Share(p.ctx), len(body))()
	}
	if p.share != nil {
		p.share.Set(own) // hold has taken over what the encoding has added
	}
	if err != nil {
		return err
	}
	zipped := p.mayZip && len(body) >= GzipFrom
	if zipped {
		if body, err = e.once(p.ctx, &e.compressed, len(body), func() ([]byte, error) { return p.compress(body), nil }); err != nil {
			return err
		}
	}
	p.writeBody(body, zipped)
	return nil
}

func (p *response) writeBody(body []byte, zipped bool) {
	if len(body) > lengthKnown {
		p.w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	}
	p.writeHeader(zipped)
	var watch rpc.Watch
	if len(body) >= memory.Small {
		watch = p.claim().Watch
	}
	_ = p.write(body, watch) // an error means that the client has disconnected
}

func (p *response) writeHeader(zipped bool) {
	if zipped {
		p.w.Header().Set("Content-Encoding", "gzip")
	}
	LimitWriting(p.w)
	p.w.WriteHeader(p.status)
}

// write writes data in chunks. watch, which may be nil, ends the response if the client stalls while others wait for memory.
func (p *response) write(data []byte, watch rpc.Watch) error {
	for chunk := range slices.Chunk(data, writeChunk) {
		cpu.Pace(p.ctx) // a crowd forms anew behind each lock and each raft commit, and writing is most of a small request's cost
		stop := func() {}
		if watch != nil {
			stop = watch(func() { _ = http.NewResponseController(p.w).SetWriteDeadline(time.Now()) }) // see LimitWriting
		}
		_, err := p.w.Write(chunk)
		if stop(); err != nil {
			return err
		}
	}
	return nil
}

// compressor returns a gzip writer for w. Writers are pooled because each takes about 1 MB.
func (b *Base) compressor(w io.Writer) *gzip.Writer {
	z, ok := b.compressors.Get().(*gzip.Writer)
	if !ok {
		z, _ = gzip.NewWriterLevel(nil, gzipLevel) // fails only for an invalid level
	}
	z.Reset(w)
	return z
}

// endCompressor writes the end of z's stream, and returns z to the pool.
func (b *Base) endCompressor(z *gzip.Writer) {
	_ = z.Close() // a buffer takes everything
	z.Reset(nil)  // writers in the pool must not keep a body in memory
	b.compressors.Put(z)
}

// compress returns body, gzipped.
func (b *Base) compress(body []byte) []byte {
	var zipped bytes.Buffer
	z := b.compressor(&zipped)
	_, _ = z.Write(body) // a buffer takes everything
	b.endCompressor(z)
	return zipped.Bytes()
}
