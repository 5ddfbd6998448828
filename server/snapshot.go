package server

import (
	"context"
	"errors"
	"io"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// snapshotSave streams an archive of the state to the client.
func (s *Server) snapshotSave(ctx context.Context, c rpc.Stream) error {
	t := rpc.AcceptStream(rpc.SnapshotSave, c)
	ask, err := t.Recv()
	if err != nil {
		return err
	}
	out := &pieceWriter{t: t}
	if err := s.writeSnapshot(ctx, ask, out); err != nil {
		return err
	}
	return out.send(true)
}

// writeSnapshot writes a snapshot archive to out. Unless the request allows stale data, this server must
// be the leader, which has the latest state.
func (s *Server) writeSnapshot(ctx context.Context, ask *rpc.SnapshotRequest, out *pieceWriter) error {
	opts := &rpc.ReadOptions{Target: ask.Target}
	if ask.Stale {
		opts.Consistency = rpc.Stale
	}
	if err := s.checkConsistency(ctx, opts); err != nil {
		return err
	}
	// The archive contains the secrets of all tokens.
	if err := s.Authorize(ctx, ask.Target, acl.ACL, "", acl.Write); err != nil {
		return err
	}
	if s.Enrolment.Enrolled() {
		s.Enrolment.AwaitStored(ctx)
	}
	return s.Store.Save(ctx, func(index uint64) (io.Writer, error) {
		out.meta = rpc.ReadMeta{
			Index: index, KnownLeader: s.Store.LeaderAddr() != "", LastContact: s.Store.Age(), Consistency: opts.Consistency,
		}
		return out, nil
	})
}

// pieceWriter sends a snapshot in chunks of rpc.SnapshotPieceSize. Each chunk gets a new buffer,
// because an in-process receiver shares the sender's slice.
type pieceWriter struct {
	t    *rpc.TypedStream[rpc.SnapshotPiece, rpc.SnapshotRequest]
	meta rpc.ReadMeta // sent with the first piece
	data []byte       // data buffered for the next piece
}

func (p *pieceWriter) Write(b []byte) (int, error) {
	written := 0
	for written < len(b) {
		if p.data == nil {
			p.data = make([]byte, 0, rpc.SnapshotPieceSize)
		}
		n := min(len(b)-written, cap(p.data)-len(p.data))
		p.data = append(p.data, b[written:written+n]...)
		written += n
		if len(p.data) == cap(p.data) {
			if err := p.send(false); err != nil {
				return written, err
			}
		}
	}
	return written, nil
}

func (p *pieceWriter) send(end bool) error {
	piece := &rpc.SnapshotPiece{ReadMeta: p.meta, Data: p.data, End: end}
	p.meta, p.data = rpc.ReadMeta{}, nil
	return p.t.Send(piece)
}

// snapshotRestore replaces the state with the archive that the client streams.
func (s *Server) snapshotRestore(ctx context.Context, c rpc.Stream) error {
	t := rpc.AcceptStream(rpc.SnapshotRestore, c)
	ask, err := t.Recv()
	if err != nil {
		return err
	}
	if err := s.readSnapshot(ctx, ask.Target, &pieceReader{t: t}); err != nil {
		return err
	}
	return t.Send(&rpc.SnapshotPiece{End: true})
}

// readSnapshot restores the state from the archive in r. On error the state is unchanged.
func (s *Server) readSnapshot(ctx context.Context, target rpc.Target, r io.Reader) error {
	if err := s.requireLeader(ctx, target); err != nil {
		return err
	}
	if err := s.Authorize(ctx, target, acl.ACL, "", acl.Write); err != nil {
		return err
	}
	if err := s.Store.Restore(ctx, r); err != nil {
		return err
	}
	// The archive may predate a rename of the datacenter. If leadership is lost before the nodes are updated, the next leader
	// updates them.
	ctx, cancel := context.WithTimeout(ctx, s.Config.RPCHoldTimeout)
	defer cancel()
	s.AdoptNodes(ctx)
	return nil
}

// pieceReader adapts a stream of snapshot pieces to an io.Reader.
type pieceReader struct {
	t    *rpc.TypedStream[rpc.SnapshotPiece, rpc.SnapshotRequest]
	left []byte
	end  bool
}

func (i *pieceReader) Read(p []byte) (int, error) {
	for len(i.left) == 0 {
		if i.end {
			return 0, io.EOF
		}
		next, err := i.t.Recv()
		if err != nil {
			if errors.Is(err, io.EOF) {
				return 0, fault.Newf(fault.Invalid, "snapshot archive is incomplete; send it again: %w", io.ErrUnexpectedEOF)
			}
			return 0, err
		}
		i.left, i.end = next.Data, next.End
	}
	n := copy(p, i.left)
	i.left = i.left[n:]
	return n, nil
}
