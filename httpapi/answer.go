package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/audit"
	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"github.com/klauspost/compress/gzip"
	"go.uber.org/zap"
)

// maxErrorText limits the length of an error message in a response and in the log, because errors quote their input.
const maxErrorText = 16 << 10

// maxReason limits the length of a reason in a header, because the reason may come from another datacenter.
const maxReason = 64

// fail writes err as a plain-text response with the matching HTTP status, and with its reason in a header.
func (s *Server) fail(w http.ResponseWriter, r *http.Request, err error) {
	status, text := edge.StatusOf(err), edge.TextOf(r, err)
	if len(text) > maxErrorText {
		text = strings.ToValidUTF8(text[:maxErrorText], "") + "..."
	}
	if status == http.StatusInternalServerError && r.Context().Err() == nil {
		// don't log errors caused by a client disconnect or by shutdown
		s.log.Error("Request error", zap.String("method", r.Method), zap.String("url", audit.Path(r.URL.Path, edge.Token(r))),
			zap.String("from", r.RemoteAddr), zap.String("error", audit.Text(r.URL.Path, text)))
	}
	if reason := fault.ReasonOf(err); reason != "" && len(reason) <= maxReason {
		w.Header().Set(fault.ReasonHeader, string(reason))
	}
	edge.Plain(w, status, text)
}

// writeChunk is how much of a long body is written between two passes of the turnstile. With TLS, a write is work for the CPU.
const writeChunk = 256 << 10

// answer sends v as JSON, indented and compressed if the client asks for it. The body is complete before the first write, so a slow
// client holds no turn.
func (s *Server) answer(w http.ResponseWriter, r *http.Request, v any) {
	status := http.StatusOK
	if ws, ok := v.(edge.WithStatus); ok {
		status, v = ws.Code, ws.Value
	}
	h := w.Header()
	if h.Get("Content-Type") == "" {
		edge.SetHeaders(h, "Content-Type", "application/json")
	}
	if v == nil {
		edge.LimitWriting(w)
		w.WriteHeader(status)
		return
	}
	ctx, pretty := r.Context(), edge.Has(r, "pretty")
	body, err := encode(ctx, v, pretty)
	zipped := len(body) >= gzipFrom && strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
	if shared, ok := v.(*edge.EncodedResponse); zipped && ok && !pretty {
		body, err = shared.Compressed(ctx, s.compress)
	} else if zipped {
		body, err = cpu.Compute(ctx, len(body), func() ([]byte, error) { return s.compress(body), nil })
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	if zipped {
		h.Set("Content-Encoding", "gzip")
	}
	if len(body) > lengthKnown {
		h.Set("Content-Length", strconv.Itoa(len(body)))
	}
	edge.LimitWriting(w)
	w.WriteHeader(status)
	for chunk := range slices.Chunk(body, writeChunk) {
		cpu.Pace(ctx) // a crowd forms anew behind each lock and each raft commit, and writing is most of a small request's cost
		if _, err := w.Write(chunk); err != nil {
			return // the client has disconnected
		}
	}
}

// compress returns body, gzipped. Gzip writers are pooled because each takes about 1 MB.
func (s *Server) compress(body []byte) []byte {
	z, ok := s.zips.Get().(*gzip.Writer)
	if !ok {
		z, _ = gzip.NewWriterLevel(nil, gzipLevel) // fails only for an invalid level
	}
	defer s.zips.Put(z)
	var b bytes.Buffer
	z.Reset(&b)
	_, _ = z.Write(body) // a buffer takes everything
	_ = z.Close()
	z.Reset(nil) // writers in the pool must not keep a body in memory
	return b.Bytes()
}

// encode returns the body for a handler's result.
func encode(ctx context.Context, v any, pretty bool) ([]byte, error) {
	switch v := v.(type) {
	case edge.Raw:
		return v, nil
	case *edge.EncodedResponse:
		body, err := v.JSON(ctx)
		if err != nil || !pretty {
			return body, err
		}
		return encode(ctx, json.RawMessage(body), pretty)
	}
	return cpu.Compute(ctx, cpu.SizeOf(v), func() ([]byte, error) {
		if !pretty {
			return json.Marshal(v)
		}
		var b bytes.Buffer
		e := json.NewEncoder(&b)
		e.SetIndent("", "    ")
		err := e.Encode(v)
		return b.Bytes(), err
	})
}
