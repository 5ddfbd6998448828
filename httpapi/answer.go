package httpapi

import (
	"errors"
	"net/http"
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
	if errors.Is(err, edge.ErrBrokenOff) {
		if !r.ProtoAtLeast(1, 1) { // HTTP/1.0 has no chunks, so the orderly end of TLS would end the body
			connOf(r).Reset()
		}
		panic(http.ErrAbortHandler) // see recoverPanic
	}
	if reason := fault.ReasonOf(err); reason != "" && len(reason) <= maxReason {
		w.Header().Set(fault.ReasonHeader, string(reason))
	}
	edge.Plain(w, status, text)
}

// answer sends the result of a handler.
func (s *Server) answer(w http.ResponseWriter, r *http.Request, v any) {
	if err := s.Answer(w, r, v); err != nil {
		s.fail(w, r, err)
	}
}
