package edge

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"io"
	"iter"
	"net"
	"net/http"

	"consul.internal/internal/cpu"
	"consul.internal/internal/memory"
)

// sendLong sends a value whose JSON has about size bytes. That JSON goes out in parts, so that it is never in memory as a whole.
func (p *response) sendLong(v any, size int) error {
	if _, isList := asList(v); !isList && size >= memory.Small {
		held := size
		if _, isRaw := v.(json.RawMessage); isRaw { // the encoder cannot pause within it, and the indentation doubles it
			held = 4 * size
		}
		if err := p.reserve(memory.PartsShare+held, size); err != nil {
			return err
		}
	}
	cpu.Expect(p.ctx, size)
	var failure error
	next, stop := iter.Pull(func(yield func(struct{}) bool) { failure = p.encodeAll(v, partWriter{p, yield}) })
	defer stop()
	more := true
	encode := func() error {
		if err := cpu.Run(p.ctx, memory.Small, func() { _, more = next() }); err != nil {
			return err
		}
		return failure
	}
	if err := encode(); err != nil {
		return err
	}
	if !more {
		return p.sendWhole(p.part.Bytes())
	}
	if err := p.reserve(memory.PartsShare, size); err != nil { // the reader of a list has reserved its items; see admitList
		return err
	}
	err := p.writePart(p.share.Watch)
	for err == nil && more {
		if err = encode(); err == nil {
			err = p.writePart(p.share.Watch)
		}
	}
	return p.endParts("", err)
}

// encodeAll writes what Encode would return.
func (p *response) encodeAll(v any, w partWriter) error {
	if !p.pretty {
		return jsonv2.MarshalWrite(w, v, json.DefaultOptionsV1())
	}
	defer p.part.WriteByte('\n')
	return jsonv2.MarshalWrite(w, v, json.DefaultOptionsV1(), jsontext.WithIndent(indent))
}

// partWriter collects the output of an encoder in the response's part, and pauses the encoder whenever that is full.
type partWriter struct {
	p     *response
	pause func(struct{}) bool
}

func (w partWriter) Write(data []byte) (int, error) {
	w.p.part.Write(data)
	if w.p.part.Len() >= memory.Small && !w.pause(struct{}{}) {
		return 0, io.ErrClosedPipe
	}
	return len(data), nil
}

type connKey struct{}

// WithConn returns the context for the requests of a connection.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// unframedConn returns the connection of r if its end also ends a body in parts, because HTTP/1.0 has no chunks. It returns nil otherwise.
// Until such a body is whole, every close must be a reset. That includes the close with which net/http follows a failed write.
func unframedConn(r *http.Request) net.Conn {
	if r.ProtoAtLeast(1, 1) {
		return nil
	}
	c, _ := r.Context().Value(connKey{}).(net.Conn)
	return c
}
