package httpapi

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/logx"
	"go.uber.org/zap/zapcore"
)

// Monitor subscribes to the agent's log output at the given level.
type Monitor func(level zapcore.Level, json bool) (*logx.Listener, error)

// monitor serves /v1/agent/monitor, streaming log lines until the client disconnects.
func (s agentAPI) monitor(w http.ResponseWriter, r *http.Request) (any, error) {
	name := r.URL.Query().Get("loglevel")
	if name == "" {
		name = "INFO"
	}
	level, err := logx.ParseLevel(name)
	if err != nil {
		return nil, edge.BadRequest("Unknown log level: " + name)
	}
	json, err := edge.Bool(r, "logjson")
	if err != nil {
		return nil, err
	}
	if s.deps.Monitor == nil {
		return nil, edge.Failed(http.StatusNotImplemented, "This agent does not offer its log")
	}
	lines, err := s.deps.Monitor(level, json)
	if err != nil {
		return nil, err
	}
	defer lines.Close()
	contentType := "text/plain; charset=utf-8"
	if json {
		contentType = "application/json"
	}
	streamLog(r, newStream(w, contentType), lines)
	return edge.SentResponse{}, nil
}

// streamLog streams log lines until the client disconnects or the agent shuts down. Queued lines
// are batched into a single write.
func streamLog(r *http.Request, out *stream, lines *logx.Listener) {
	if out.flush() != nil {
		return
	}
	for {
		var piece []byte
		select {
		case <-r.Context().Done():
			return
		case piece = <-lines.Lines():
		}
		for more := true; more; {
			select {
			case line := <-lines.Lines():
				piece = append(piece, line...)
			default:
				more = false
			}
		}
		if out.write(append(piece, lines.Missed()...)) != nil {
			return // the client has disconnected
		}
	}
}
