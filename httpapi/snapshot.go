package httpapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"consul.internal/federation/snapshots"
	"consul.internal/httpapi/edge"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

// Snapshots saves and restores the state of a datacenter's servers.
type Snapshots interface {
	// Save takes a snapshot. The caller must close the archive.
	Save(ctx context.Context, ask rpc.ReadOptions) (*Archive, error)
	// Restore replaces the servers' state with the archive's contents. It verifies the archive
	// before changing anything.
	Restore(ctx context.Context, t rpc.Target, archive io.Reader) error
}

// Archive is a snapshot's data stream together with its metadata.
type Archive = snapshots.Archive

const (
	snapshotPath = "/v1/snapshot"
	// chunkSize is how many bytes of a snapshot must be transferred per streamTimeout. The
	// resulting minimum rate is under 3 KB/s.
	chunkSize = 64 << 10
)

// streamsBody reports whether r's body is passed to the handler unbuffered. This applies only
// to snapshot restores, which have no size limit.
func streamsBody(r *http.Request) bool {
	return r.Method == http.MethodPut && r.URL.Path == snapshotPath
}

// snapshotAPI serves /v1/snapshot.
type snapshotAPI struct{ *Server }

func (s snapshotAPI) serve(w http.ResponseWriter, r *http.Request) (any, error) {
	if r.Method == http.MethodPut {
		return s.restore(w, r)
	}
	return s.save(w, r)
}

func (s snapshotAPI) save(w http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	archive, err := s.deps.Snapshots.Save(r.Context(), opts)
	if err != nil {
		return nil, edge.Remote(err)
	}
	defer func() { _ = archive.Close() }() // read-only, so a close error is harmless
	edge.SetMeta(w, r, &archive.ReadMeta)
	w.Header().Del("X-Consul-Effective-Consistency")
	out := newStream(w, "application/x-gzip")
	piece := make([]byte, chunkSize)
	for {
		n, err := archive.Read(piece)
		if n > 0 && out.write(piece[:n]) != nil {
			return edge.SentResponse{}, nil // the client has disconnected
		}
		switch {
		case err == io.EOF: // not errors.Is: a wrapped EOF means a truncated archive
			return edge.SentResponse{}, nil
		case err != nil:
			s.log.Error("could not send a complete snapshot to a client, which must request it again",
				zap.String("from", r.RemoteAddr), zap.Error(err))
			panic(http.ErrAbortHandler)
		}
	}
}

func (s snapshotAPI) restore(w http.ResponseWriter, r *http.Request) (any, error) {
	rc := http.NewResponseController(w)
	defer func() { _ = rc.SetReadDeadline(time.Time{}) }() // test recorders do not support deadlines
	if err := s.deps.Snapshots.Restore(r.Context(), edge.Target(r), &pacedBody{r: r.Body, rc: rc}); err != nil {
		return nil, edge.Remote(err)
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	return nil, nil
}

// pacedBody reads a body of any length and fails if the client is too slow.
type pacedBody struct {
	r    io.Reader
	rc   *http.ResponseController
	left int // bytes remaining in the current chunk
}

func (b *pacedBody) Read(p []byte) (int, error) {
	if b.left == 0 {
		b.left = chunkSize
		if err := b.rc.SetReadDeadline(time.Now().Add(streamTimeout)); err != nil && !errors.Is(err, http.ErrNotSupported) {
			return 0, err
		}
	}
	n, err := b.r.Read(p[:min(len(p), b.left)])
	b.left -= n
	return n, err
}
