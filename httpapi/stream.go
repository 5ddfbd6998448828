package httpapi

import (
	"errors"
	"net/http"
	"time"
)

// streamTimeout is how long a client has to transfer each chunk of a stream.
const streamTimeout = 30 * time.Second

// stream writes a long-running response incrementally.
type stream struct {
	w  http.ResponseWriter
	rc *http.ResponseController
}

// newStream starts a response with status 200.
func newStream(w http.ResponseWriter, contentType string) *stream {
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(http.StatusOK)
	return &stream{w: w, rc: http.NewResponseController(w)}
}

// write sends p immediately.
func (s *stream) write(p []byte) error {
	if err := s.deadline(); err != nil {
		return err
	}
	if _, err := s.w.Write(p); err != nil {
		return err
	}
	return s.rc.Flush()
}

// flush sends the response headers and any buffered data to the client.
func (s *stream) flush() error {
	if err := s.deadline(); err != nil {
		return err
	}
	return s.rc.Flush()
}

// deadline extends the write deadline to streamTimeout from now.
func (s *stream) deadline() error {
	err := s.rc.SetWriteDeadline(time.Now().Add(streamTimeout))
	if errors.Is(err, http.ErrNotSupported) { // test recorders do not support deadlines
		return nil
	}
	return err
}
