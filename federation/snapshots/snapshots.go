// Package snapshots streams snapshot archives between an agent and the servers.
package snapshots

import (
	"bufio"
	"context"
	"errors"
	"io"
	"sync"

	"consul.internal/federation"
	"consul.internal/internal/snapfile"
	"consul.internal/rpc"
)

// Client saves and restores snapshots. It uses the leader, or any server for a stale save.
type Client struct {
	Datacenter string
	NodeID     string
	Caller     rpc.Caller // finds the leader
	Router     *federation.Router
	Local      federation.Local // nil on a client agent
	Go         func(func())     // starts a goroutine that the agent waits for
}

// Archive is a snapshot's data stream together with its metadata.
type Archive struct {
	rpc.ReadMeta // Index is the index of the archived state
	io.ReadCloser
}

// leader returns the leader's node ID. The lookup needs no token; the leader authorizes the
// snapshot request itself.
func (s *Client) leader(ctx context.Context, t rpc.Target) (string, error) {
	out, err := rpc.Call(ctx, s.Caller, rpc.StatusLeader, &rpc.StatusRequest{Target: t, Awaited: true})
	if err != nil {
		return "", err
	}
	return out.ID, nil
}

// begin opens a stream to the leader, or to any server if stale is true. If the target is this
// server, the stream is an in-process pipe.
func (s *Client) begin(ctx context.Context, name string, t rpc.Target, stale bool) (rpc.Stream, error) {
	if dc := t.Datacenter; dc != "" && dc != s.Datacenter {
		return s.Router.StreamIn(ctx, dc, name)
	}
	if stale && s.Local != nil {
		return s.localStream(ctx, name), nil
	}
	if stale {
		return s.Router.Stream(ctx, name)
	}
	id, err := s.leader(ctx, t)
	switch {
	case err != nil:
		return nil, err
	case id == s.NodeID:
		return s.localStream(ctx, name), nil
	}
	return s.Router.StreamTo(ctx, id, name)
}

// localStream opens a stream to the server in this process.
func (s *Client) localStream(ctx context.Context, name string) rpc.Stream {
	near, far := rpc.Pipe(ctx)
	s.Go(func() { far.End(s.Local.ServeStream(ctx, name, far)) })
	return inProcess{near}
}

// inProcess is a stream that crosses no network.
type inProcess struct{ rpc.Stream }

// Save takes a snapshot. The caller must close the archive.
func (s *Client) Save(ctx context.Context, ask rpc.ReadOptions) (*Archive, error) {
	ctx, cancel := context.WithCancel(ctx)
	c, err := s.begin(ctx, rpc.SnapshotSave.Name, ask.Target, ask.Consistency == rpc.Stale)
	if err != nil {
		cancel()
		return nil, err
	}
	a := &archive{c: c, cancel: cancel}
	if err := c.Send(&rpc.SnapshotRequest{Target: ask.Target, Stale: ask.Consistency == rpc.Stale}); err != nil {
		return nil, errors.Join(err, a.Close())
	}
	// Read the first chunk now, so that a failure is reported before streaming starts.
	if err := a.next(); err != nil {
		return nil, errors.Join(err, a.Close())
	}
	if _, ok := c.(inProcess); ok { // verifying would unpack what this process is packing, and keep a second CPU from DNS
		return &Archive{ReadMeta: a.meta, ReadCloser: a}, nil
	}
	return &Archive{ReadMeta: a.meta, ReadCloser: checkedArchive{snapfile.NewChecked(a), a}}, nil
}

// checkedArchive is a reader that verifies the archive before it returns the last byte.
type checkedArchive struct {
	*snapfile.CheckedReader
	source io.Closer
}

func (a checkedArchive) Close() error { return errors.Join(a.source.Close(), a.CheckedReader.Close()) }

// archive is an io.ReadCloser over the snapshot chunks that a server streams.
type archive struct {
	c      rpc.Stream
	cancel context.CancelFunc
	left   []byte
	end    bool
	meta   rpc.ReadMeta
	once   sync.Once
}

func (a *archive) next() error {
	var p rpc.SnapshotPiece
	if err := a.c.Recv(&p); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return err
	}
	a.left, a.end = p.Data, p.End
	if p.Index > 0 {
		a.meta = p.ReadMeta
	}
	return nil
}

func (a *archive) Read(p []byte) (int, error) {
	for len(a.left) == 0 {
		if a.end {
			return 0, io.EOF
		}
		if err := a.next(); err != nil {
			return 0, err
		}
	}
	n := copy(p, a.left)
	a.left = a.left[n:]
	return n, nil
}

func (a *archive) Close() (err error) {
	a.once.Do(func() {
		err = a.c.Close()
		a.cancel()
	})
	return err
}

// Restore sends an archive to the leader, which verifies it and then replaces the servers' state.
func (s *Client) Restore(ctx context.Context, t rpc.Target, r io.Reader) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c, err := s.begin(ctx, rpc.SnapshotRestore.Name, t, false)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // the result is known by then
	if err := c.Send(&rpc.SnapshotRequest{Target: t}); err != nil {
		return err
	}
	sent := s.send(c, r)
	var done rpc.SnapshotPiece
	if err := c.Recv(&done); err != nil {
		return errors.Join(err, notClosed(sent)) // err explains why the server stopped reading
	}
	return sent
}

// notClosed returns err, or nil if err is io.EOF.
func notClosed(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (s *Client) send(c rpc.Stream, r io.Reader) error {
	in := bufio.NewReaderSize(r, rpc.SnapshotPieceSize)
	for {
		data := make([]byte, rpc.SnapshotPieceSize)
		n, err := io.ReadFull(in, data)
		end := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !end {
			return err
		}
		if err := c.Send(&rpc.SnapshotRequest{SnapshotPiece: rpc.SnapshotPiece{Data: data[:n], End: end}}); err != nil || end {
			return err
		}
	}
}
