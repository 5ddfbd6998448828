package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"

	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/rpc/codec"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
)

// pathPrefix precedes the operation name in the HTTP/2 request path.
const pathPrefix = "/consul/"

// pingMethod is answered by the Server itself, without calling the Handler.
const pingMethod = "Status.Ping"

// Server passes calls and streams from a listener to a Handler.
type Server struct {
	deps  ServerDeps
	codec grpcCodec
	grpc  *grpc.Server
	wg    sync.WaitGroup
	once  sync.Once
}

// NewServer returns a server. Open starts it.
func NewServer(deps ServerDeps) (*Server, error) {
	c, err := newCodec()
	if err != nil {
		return nil, fmt.Errorf("rpc/remote: %w", err)
	}
	deps.Memory = deps.Memory.OrDefault()
	s := &Server{deps: deps, codec: c}
	s.grpc = grpc.NewServer(
		grpc.Creds(connCredentials{insecure.NewCredentials(), c}),
		grpc.ForceServerCodecV2(c),
		grpc.UnknownServiceHandler(s.handle),
		grpc.MaxRecvMsgSize(codec.MaxMessage),
		grpc.MaxSendMsgSize(codec.MaxMessage),
		grpc.MaxHeaderListSize(maxHeader),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.InitialWindowSize(streamWindow),
		grpc.InitialConnWindowSize(connWindow),
		grpc.ReadBufferSize(ioBuffer),
		grpc.WriteBufferSize(ioBuffer),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: keepaliveMin, PermitWithoutStream: true}),
		grpc.WaitForHandlers(true),
		grpc.NumStreamWorkers(streamWorkers),
	)
	return s, nil
}

// Open starts serving connections from l in the background. Closing the Server closes l.
func (s *Server) Open(_ context.Context, l net.Listener) error {
	s.wg.Go(func() {
		if err := s.grpc.Serve(l); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			s.deps.Logger.Error("the RPC listener failed; other agents cannot call this server until it is restarted", zap.Error(err))
		}
	})
	return nil
}

// Close ends all calls and streams, and waits for their handlers.
func (s *Server) Close() error {
	s.once.Do(s.grpc.Stop)
	s.wg.Wait()
	return nil
}

// handle dispatches one incoming call or stream and recovers from handler panics.
func (s *Server) handle(_ any, ss grpc.ServerStream) (err error) {
	path, _ := grpc.MethodFromServerStream(ss)
	name, ours := strings.CutPrefix(path, pathPrefix)
	defer func() {
		if p := recover(); p != nil {
			s.deps.Logger.Error("an operation panicked; this is a bug",
				zap.String("operation", name), zap.Any("panic", p), zap.ByteString("stack", debug.Stack()))
			err = errors.New("the operation failed because of a bug; see the log of the server")
		}
		if err != nil {
			err = toWire(ss, err)
		}
	}()
	if !ours {
		return fault.Newf(fault.NotFound, "unknown operation %q: this server may run an older version than the caller", path)
	}
	if sender := infoOf(ss.Context()).sender; sender != nil {
		ss = pacedServerStream{ss, sender}
	}
	ctx := rpc.WithConn(incoming(ss.Context()), infoOf(ss.Context()).conn)
	if op, ok := s.deps.Contract[name]; ok {
		return s.call(ctx, ss, op)
	}
	if name == pingMethod {
		return ping(ss)
	}
	stream := &serverStream{ServerStream: ss, wg: &s.wg, requests: make(chan any), received: make(chan error), closed: make(chan struct{})}
	defer func() { _ = stream.Close() }() // never fails
	return s.deps.Handler.ServeStream(ctx, name, stream)
}

func (s *Server) call(ctx context.Context, ss grpc.ServerStream, op rpc.Operation) error {
	in := &incomingMessage{body: op.NewIn()}
	if err := receive(ss, in); err != nil {
		return err
	}
	if err := s.deps.Permit(infoOf(ss.Context()).conn, op.Name); err != nil {
		return err
	}
	ctx, hush, cancel := withCallDeadline(ctx, ss)
	defer cancel()
	defer hush()
	account := s.deps.Memory.NewAccount(s.deps.CPU.Admit(ctx, callClass(ctx)), Hop(ctx))
	defer account.Close()
	r := &replier{Server: s, stream: ss, op: op, out: op.NewOut(), room: roomOf(ctx), hush: hush}
	err := r.serve(account, in.body)
	if meta := rpc.MetaOf(r.out); meta != nil && wasDropped(err) {
		ss.SetTrailer(metadata.Pairs(indexTrailer, strconv.FormatUint(meta.Index, 10)))
	}
	return err
}

func ping(ss grpc.ServerStream) error {
	if err := receive(ss, &incomingMessage{body: new(rpc.Empty)}); err != nil {
		return err
	}
	return send(ss, &rpc.Empty{})
}

// receive reads and decodes the next message. A malformed message yields a fault.Invalid error.
func receive(ss grpc.ServerStream, into *incomingMessage) error {
	err := receiveWhole(ss, into)
	switch {
	case err == nil && into.err == nil:
		return nil
	case into.err != nil:
		return fault.Newf(fault.Invalid, "the server could not decode an agent's request: %w", into.err)
	case errors.Is(err, io.EOF):
		return io.EOF
	case ss.Context().Err() != nil:
		return fault.With(fault.Unavailable, context.Cause(ss.Context()))
	default:
		return fault.Newf(fault.Invalid, "the server could not read an agent's request: %w", err)
	}
}

// send encodes and writes v. If v cannot be encoded or is too large, the peer receives an error.
func send(ss grpc.ServerStream, v any) error { return sendMessage(ss, &outgoingMessage{body: v}) }

func sendMessage(ss grpc.ServerStream, msg *outgoingMessage) error {
	err := ss.SendMsg(msg)
	switch {
	case err == nil:
		return nil
	case msg.err != nil:
		return errEncoding(msg.err)
	case ss.Context().Err() != nil:
		return fault.With(fault.Unavailable, context.Cause(ss.Context()))
	default:
		return fault.Newf(fault.Invalid, "the server could not send its reply to an agent: %w", err)
	}
}
