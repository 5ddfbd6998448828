package httpapi

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/audit"
	"consul.internal/internal/fault"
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

// answer sends v as JSON, indented and compressed if the client asks for it.
func (s *Server) answer(w http.ResponseWriter, r *http.Request, v any) {
	status := http.StatusOK
	if ws, ok := v.(edge.WithStatus); ok {
		status, v = ws.Code, ws.Value
	}
	edge.LimitWriting(w)
	h := w.Header()
	if h.Get("Content-Type") == "" {
		edge.SetHeaders(h, "Content-Type", "application/json")
	}
	if v == nil {
		w.WriteHeader(status)
		return
	}
	pretty := edge.Has(r, "pretty")
	body, err := encode(v, pretty)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	if len(body) >= gzipFrom && strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
		w.WriteHeader(status)
		shared, ok := v.(*edge.EncodedResponse)
		if !ok || pretty {
			s.compress(w, body)
			return
		}
		_, _ = w.Write(shared.Compressed(func(to io.Writer) { s.compress(to, body) }))
		return
	}
	if len(body) > lengthKnown {
		h.Set("Content-Length", strconv.Itoa(len(body)))
	}
	w.WriteHeader(status)
	_, _ = w.Write(body)
}

// compress writes body to w, gzipped. Gzip writers are pooled because each takes 0.8 MB.
func (s *Server) compress(w io.Writer, body []byte) {
	z, ok := s.zips.Get().(*gzip.Writer)
	if !ok {
		z = gzip.NewWriter(nil)
	}
	defer s.zips.Put(z)
	z.Reset(w)
	_, _ = z.Write(body) // an error means that the client has disconnected
	_ = z.Close()
	z.Reset(nil) // writers in the pool must not keep a connection in memory
}

func encode(v any, pretty bool) ([]byte, error) {
	if raw, ok := v.(edge.Raw); ok {
		return raw, nil
	}
	if shared, ok := v.(*edge.EncodedResponse); ok && !pretty {
		return shared.MarshalJSON() // json.Marshal would scan and copy the encoded bytes
	}
	if !pretty {
		return json.Marshal(v)
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetIndent("", "    ")
	err := e.Encode(v)
	return b.Bytes(), err
}
