package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"consul.internal/internal/logx"
	"consul.internal/store/disklog"
)

const (
	// transportConns is the number of idle connections that are kept to each server: one for
	// the pipeline and others for votes.
	transportConns = 3
	// transportTimeout bounds a call to another server; raft extends it by the size of a
	// snapshot.
	transportTimeout = 10 * time.Second
	// pipelineStall is how long a message may wait for room in a pipeline before that is closed;
	// raft then continues with single calls. After a rejection raft stops reading the answers, so a
	// full pipeline would block the replication to that follower forever.
	pipelineStall = 2 * time.Second
)

// Layer opens and accepts raft's connections. Dial sends the node ID of the wanted server, so
// that another server at that address can refuse. Addr is the address that other servers use.
type Layer interface {
	net.Listener
	Dial(ctx context.Context, addr, nodeID string) (net.Conn, error)
}

// ListenTCP returns a raft transport with a port of its own. advertise is the address that
// other servers use; optional.
func ListenTCP(bind string, advertise net.Addr, logger *zap.Logger) (*raft.NetworkTransport, error) {
	t, err := raft.NewTCPTransportWithLogger(bind, advertise, transportConns, transportTimeout, logx.HCLog(logger.Named("raft")))
	if err != nil {
		return nil, fmt.Errorf("could not open the server port (ports.server, bind_addr): %w", err)
	}
	return t, nil
}

// New returns a raft transport over the connections of a layer.
func New(layer Layer, logger *zap.Logger) raft.Transport {
	return idTransport{raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: streamLayer{layer}, MaxPool: transportConns, Timeout: transportTimeout, Logger: logx.HCLog(logger.Named("raft")),
	})}
}

// idTransport passes the node ID of each call's target to the layer. raft's transport dials and
// caches connections by address only, so it is given addresses of the form "id@host:port",
// which nothing else sees.
type idTransport struct{ *raft.NetworkTransport }

func joinID(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(string(id) + "@" + string(addr))
}

func (t idTransport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	return t.NetworkTransport.AppendEntriesPipeline(id, joinID(id, addr))
}

func (t idTransport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) error {
	return t.NetworkTransport.AppendEntries(id, joinID(id, addr), in, out)
}

func (t idTransport) RequestVote(id raft.ServerID, addr raft.ServerAddress, in *raft.RequestVoteRequest, out *raft.RequestVoteResponse) error {
	return t.NetworkTransport.RequestVote(id, joinID(id, addr), in, out)
}

func (t idTransport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, in *raft.RequestPreVoteRequest, out *raft.RequestPreVoteResponse) error {
	return t.NetworkTransport.RequestPreVote(id, joinID(id, addr), in, out)
}

func (t idTransport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, in *raft.InstallSnapshotRequest, out *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.NetworkTransport.InstallSnapshot(id, joinID(id, addr), in, out, data)
}

func (t idTransport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, in *raft.TimeoutNowRequest, out *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, joinID(id, addr), in, out)
}

// streamLayer makes a Layer a raft.StreamLayer.
type streamLayer struct{ Layer }

func (s streamLayer) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	at := strings.LastIndexByte(string(addr), '@')
	c, err := s.Layer.Dial(ctx, string(addr[at+1:]), string(addr[:max(at, 0)]))
	if err != nil {
		return nil, dialError{err}
	}
	return c, nil
}

// Config configures a Guard.
type Config struct {
	Transport raft.Transport
	Gate      *disklog.Gate                      // shut while the disk accepts no writes
	Address   func(raft.ServerID) (string, bool) // returns a server's current address; optional
	Votes     func(raft.RPC, func(raft.RPC))     // passes a vote request on or answers it; optional
	Run       func(func()) bool                  // runs a goroutine that the owner waits for
	Elections Elections                          // optional
	// Redial reports whether the leader of a term still waits for a follower that is down. Optional.
	Redial func(id raft.ServerID, addr raft.ServerAddress, term uint64) bool
}

// Elections observes the messages that a leader's lease depends on.
type Elections interface {
	// Received is called with the term of each message from a leader, before raft receives it.
	Received(term uint64)
	// Follows reports whether this server is a follower in a term.
	Follows(term uint64) bool
	// Answered is called for each heartbeat that a follower has accepted, with the time when it
	// was sent.
	Answered(id raft.ServerID, term uint64, sent time.Time)
	// CheckCandidacy returns an error if this server must not request votes now.
	CheckCandidacy() error
	// Revoke is called before this server asks another one to take over leadership.
	Revoke()
}

// Guard is the transport that raft uses. It replaces addresses by the current ones, refuses all
// messages while the disk accepts no writes, and passes vote requests to Config.Votes.
type Guard struct {
	raft.Transport
	cfg    Config
	in     chan raft.RPC // received by raft
	closed chan struct{}
	keep   atomic.Bool

	mu              sync.Mutex
	pipelinesClosed bool
	pipelines       map[*pipeline]struct{} // the open ones
}

var errNoPreVote = errors.New("bug: raft asked for a pre-vote, which the transport does not support")

// NewGuard returns a Guard that delivers no messages to raft before Open.
func NewGuard(cfg Config) *Guard {
	return &Guard{Transport: cfg.Transport, cfg: cfg, in: make(chan raft.RPC), closed: make(chan struct{}), pipelines: map[*pipeline]struct{}{}}
}

// KeepTransport makes Close leave the underlying transport open.
func (d *Guard) KeepTransport() { d.keep.Store(true) }

// KeepsTransport reports whether KeepTransport was called.
func (d *Guard) KeepsTransport() bool { return d.keep.Load() }

// Closed returns a channel that is closed by Close.
func (d *Guard) Closed() <-chan struct{} { return d.closed }

// Open delivers messages to raft until Close.
func (d *Guard) Open() {
	d.cfg.Run(func() {
		for {
			select {
			case call := <-d.Transport.Consumer():
				d.dispatch(call)
			case <-d.closed:
				return
			}
		}
	})
}

func (d *Guard) dispatch(call raft.RPC) {
	d.received(call)
	switch call.Command.(type) {
	case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest, *raft.TimeoutNowRequest:
		if d.cfg.Votes != nil {
			d.cfg.Votes(call, d.Deliver)
			return
		}
	}
	d.Deliver(call)
}

func (d *Guard) received(call raft.RPC) {
	if in, ok := call.Command.(*raft.AppendEntriesRequest); ok && d.cfg.Elections != nil {
		d.cfg.Elections.Received(in.Term)
	}
}

// Deliver passes a message to raft. It does not block while raft hangs in a write, but answers
// with an error.
func (d *Guard) Deliver(call raft.RPC) {
	shut := d.cfg.Gate.Shutting()
	select {
	case <-shut:
		respondError(call, disklog.ErrGateShut)
		return
	default:
	}
	select {
	case d.in <- call:
	case <-shut:
		respondError(call, disklog.ErrGateShut)
	case <-d.closed:
		respondError(call, raft.ErrTransportShutdown)
	}
}

// respondError answers a message with an error. A pipeline expects a response of the right type
// even with an error.
func respondError(call raft.RPC, err error) {
	if _, ok := call.Command.(*raft.AppendEntriesRequest); ok {
		call.Respond(&raft.AppendEntriesResponse{}, err)
		return
	}
	call.Respond(nil, err)
}

func (d *Guard) currentAddress(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	if d.cfg.Address != nil {
		if now, ok := d.cfg.Address(id); ok {
			return raft.ServerAddress(now)
		}
	}
	return addr
}

// Consumer implements raft.Transport.
func (d *Guard) Consumer() <-chan raft.RPC { return d.in }

// SetHeartbeatHandler implements raft.Transport. handle runs beside raft's main loop, so it gets
// only heartbeats that change neither term nor role. A deposed leader would otherwise append its
// waiting writes under the term of its successor, and keep them in place of that one's entries.
func (d *Guard) SetHeartbeatHandler(handle func(raft.RPC)) {
	d.Transport.SetHeartbeatHandler(func(call raft.RPC) {
		if d.cfg.Gate.IsShut() {
			call.Respond(nil, disklog.ErrGateShut)
			return
		}
		d.received(call)
		if in, ok := call.Command.(*raft.AppendEntriesRequest); ok && d.cfg.Elections != nil && !d.cfg.Elections.Follows(in.Term) {
			d.Deliver(call)
			return
		}
		// raft answers before handle returns, or never if it has shut down. The connection outlives
		// a raft that is replaced, and the leader would wait for transportTimeout.
		answer := make(chan raft.RPCResponse, 1)
		handle(raft.RPC{Command: call.Command, RespChan: answer})
		select {
		case r := <-answer:
			call.Respond(r.Response, r.Error)
		default:
			respondError(call, raft.ErrRaftShutdown)
		}
	})
}

// AppendEntriesPipeline implements raft.Transport.
func (d *Guard) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	if d.cfg.Gate.IsShut() {
		return nil, disklog.ErrGateShut
	}
	inner, err := d.Transport.AppendEntriesPipeline(id, d.currentAddress(id, addr))
	if err != nil {
		return nil, err
	}
	p := &pipeline{inner, d}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pipelinesClosed {
		_ = inner.Close() // has no errors
		return nil, raft.ErrTransportShutdown
	}
	d.pipelines[p] = struct{}{}
	return p, nil
}

// ClosePipelines closes all pipelines. Otherwise raft's shutdown can block forever: it waits
// for the goroutine that sends to a pipeline, which waits for free space in it, but raft has
// stopped reading the answers at the first bad one.
func (d *Guard) ClosePipelines() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pipelinesClosed = true
	for p := range d.pipelines {
		_ = p.AppendPipeline.Close() // has no errors
	}
}

func (d *Guard) appendEntries(id raft.ServerID, addr raft.ServerAddress, in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) error {
	if d.cfg.Gate.IsShut() {
		return disklog.ErrGateShut
	}
	sent := time.Now()
	err := d.Transport.AppendEntries(id, d.currentAddress(id, addr), in, out)
	if err == nil && out.Success && d.cfg.Elections != nil {
		d.cfg.Elections.Answered(id, in.Term, sent)
	}
	return err
}

// RequestVote implements raft.Transport.
func (d *Guard) RequestVote(id raft.ServerID, addr raft.ServerAddress, in *raft.RequestVoteRequest, out *raft.RequestVoteResponse) error {
	if d.cfg.Gate.IsShut() {
		return disklog.ErrGateShut
	}
	if !in.LeadershipTransfer && d.cfg.Elections != nil {
		if err := d.cfg.Elections.CheckCandidacy(); err != nil {
			return err
		}
	}
	return d.Transport.RequestVote(id, d.currentAddress(id, addr), in, out)
}

// RequestPreVote implements raft.WithPreVote.
func (d *Guard) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, in *raft.RequestPreVoteRequest, out *raft.RequestPreVoteResponse) error {
	t, ok := d.Transport.(raft.WithPreVote)
	switch {
	case !ok:
		return errNoPreVote
	case d.cfg.Gate.IsShut():
		return disklog.ErrGateShut
	}
	if d.cfg.Elections != nil {
		if err := d.cfg.Elections.CheckCandidacy(); err != nil {
			return err
		}
	}
	return t.RequestPreVote(id, d.currentAddress(id, addr), in, out)
}

// InstallSnapshot implements raft.Transport.
func (d *Guard) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, in *raft.InstallSnapshotRequest, out *raft.InstallSnapshotResponse, data io.Reader) error {
	if d.cfg.Gate.IsShut() {
		return disklog.ErrGateShut
	}
	return d.Transport.InstallSnapshot(id, d.currentAddress(id, addr), in, out, data)
}

// TimeoutNow implements raft.Transport.
func (d *Guard) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, in *raft.TimeoutNowRequest, out *raft.TimeoutNowResponse) error {
	if d.cfg.Elections != nil {
		d.cfg.Elections.Revoke()
	}
	return d.Transport.TimeoutNow(id, d.currentAddress(id, addr), in, out)
}

// CloseStreams closes idle connections, if the transport has any.
func (d *Guard) CloseStreams() {
	if c, ok := d.Transport.(interface{ CloseStreams() }); ok {
		c.CloseStreams()
	}
}

// Close implements raft.WithClose. It must be called only once.
func (d *Guard) Close() error {
	close(d.closed)
	if c, ok := d.Transport.(raft.WithClose); ok && !d.KeepsTransport() {
		return c.Close()
	}
	return nil
}

// pipeline sends nothing while the gate is shut, because even an empty message tells a follower
// that its leader is alive.
type pipeline struct {
	raft.AppendPipeline
	guard *Guard
}

func (p *pipeline) AppendEntries(in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.guard.cfg.Gate.IsShut() {
		return nil, disklog.ErrGateShut
	}
	stalled := time.AfterFunc(pipelineStall, func() { _ = p.AppendPipeline.Close() }) // has no errors
	defer stalled.Stop()
	return p.AppendPipeline.AppendEntries(in, out)
}

func (p *pipeline) Close() error {
	p.guard.mu.Lock()
	delete(p.guard.pipelines, p)
	p.guard.mu.Unlock()
	return p.AppendPipeline.Close()
}
