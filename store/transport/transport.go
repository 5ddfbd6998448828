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

	"consul.internal/internal/boottime"
	"consul.internal/internal/logx"
	"consul.internal/store/disklog"
)

const (
	// transportConns is the number of idle connections that are kept to each server: one for
	// the pipeline and others for votes.
	transportConns = 3
	// transportTimeout bounds a call to another server. For snapshots, raft scales it by their size.
	transportTimeout = 10 * time.Second
	// pipelineStall is how long a send may block on a full pipeline before the pipeline is closed
	// and raft falls back to single calls. raft stops reading responses after a rejection, so a
	// full pipeline would otherwise block replication to that follower forever.
	pipelineStall = 2 * time.Second
)

// Layer opens and accepts raft's connections. Dial sends the intended server's node ID, so that a
// different server at that address can reject the connection. Addr returns the advertised address.
type Layer interface {
	net.Listener
	Dial(ctx context.Context, addr, nodeID string) (net.Conn, error)
}

// New returns a raft transport that uses layer for its connections.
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

func (t idTransport) AppendEntries(id raft.ServerID, addr raft.ServerAddress,
	in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) error {
	return t.NetworkTransport.AppendEntries(id, joinID(id, addr), in, out)
}

func (t idTransport) RequestVote(id raft.ServerID, addr raft.ServerAddress,
	in *raft.RequestVoteRequest, out *raft.RequestVoteResponse) error {
	return t.NetworkTransport.RequestVote(id, joinID(id, addr), in, out)
}

func (t idTransport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress,
	in *raft.RequestPreVoteRequest, out *raft.RequestPreVoteResponse) error {
	return t.NetworkTransport.RequestPreVote(id, joinID(id, addr), in, out)
}

func (t idTransport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress,
	in *raft.InstallSnapshotRequest, out *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.NetworkTransport.InstallSnapshot(id, joinID(id, addr), in, out, data)
}

func (t idTransport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, in *raft.TimeoutNowRequest, out *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, joinID(id, addr), in, out)
}

// streamLayer adapts a Layer to raft.StreamLayer.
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

type Config struct {
	Transport raft.Transport
	Gate      *disklog.Gate                      // shut while the disk accepts no writes
	Address   func(raft.ServerID) (string, bool) // returns a server's current address
	Votes     func(raft.RPC, func(raft.RPC))     // forwards a vote request to raft or answers it directly
	Run       func(func()) bool                  // runs a goroutine that the owner waits for
	Elections Elections
	Histories Histories
	// Redial reports whether the leader for term should keep retrying an unreachable follower.
	Redial func(id raft.ServerID, addr raft.ServerAddress, term uint64) bool
	// CheckVote returns an error if a candidate whose log ends in lastTerm must not be elected. It applies to votes and pre-votes,
	// both sent and received.
	CheckVote func(lastTerm uint64) error
	// Committed is called for each message from a leader that carries a commit index, with the message's term and that index.
	Committed func(term, index uint64)
	// Matched returns the index of this server's last entry if the leader of the given term, the current leader, created that entry.
	// Otherwise it returns 0. The log matches that leader's log up to the returned index.
	Matched func(term uint64) uint64
	// Outdated reports whether this leader lacks a recent confirmation by a majority. An outdated leader omits the commit index
	// from its messages, because a follower treats a commit index as proof of being up to date.
	Outdated func() bool
	// Clock provides the send times for Elections.Answered; nil means the system clock.
	Clock boottime.Clock
}

// Elections observes the messages that a leader's lease depends on.
type Elections interface {
	// Received is called with the term of each message from a leader, before raft receives it.
	Received(term uint64)
	// Follows reports whether this server is a follower in the given term.
	Follows(term uint64) bool
	// Answered is called with the send time of each heartbeat that a follower has acknowledged.
	Answered(id raft.ServerID, term uint64, sent time.Time)
	// CheckCandidacy returns an error if this server must not request votes now.
	CheckCandidacy() error
	// Revoke is called before this server asks another one to take over leadership.
	Revoke()
	// AwaitSuccessor is called when the other server has accepted. raft refuses writes until it returns.
	AwaitSuccessor()
}

// Guard wraps raft's transport. It substitutes each server's current address, rejects all messages
// while the disk is not accepting writes, and routes vote requests through Config.Votes.
type Guard struct {
	raft.Transport
	cfg    Config
	in     chan raft.RPC // incoming RPCs, consumed by raft
	closed chan struct{}
	keep   atomic.Bool
	logEnd logEnd

	matched entryID // the last entry when a snapshot was last skipped; only dispatch uses it

	mu              sync.Mutex
	pipelinesClosed bool
	pipelines       map[*pipeline]struct{} // currently open pipelines
}

var errNoPreVote = errors.New("bug: raft asked for a pre-vote, which the transport does not support")

// NewGuard returns a Guard that delivers no messages to raft before Open.
func NewGuard(cfg Config) *Guard {
	return &Guard{
		Transport: cfg.Transport, cfg: cfg, in: make(chan raft.RPC), closed: make(chan struct{}), pipelines: map[*pipeline]struct{}{},
	}
}

// KeepTransport makes Close leave the underlying transport open.
func (d *Guard) KeepTransport() { d.keep.Store(true) }

// KeepsTransport reports whether KeepTransport was called.
func (d *Guard) KeepsTransport() bool { return d.keep.Load() }

// Closed returns a channel that is closed by Close.
func (d *Guard) Closed() <-chan struct{} { return d.closed }

// Open starts delivering incoming messages to raft. Delivery continues until Close.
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
	if err := d.checkHistory(call.Command); err != nil {
		d.refuse(call, err)
		return
	}
	d.received(call)
	if err := d.checkVote(call.Command); err != nil {
		respondError(call, err)
		return
	}
	switch in := call.Command.(type) {
	case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest, *raft.TimeoutNowRequest:
		d.cfg.Votes(call, d.Deliver)
	case *raft.InstallSnapshotRequest:
		if !d.skipSnapshot(call, in) {
			d.install(call, in)
		}
	case *raft.AppendEntriesRequest:
		call.Command = d.skipEntries(in)
		d.Deliver(call)
	default:
		d.Deliver(call)
	}
}

// checkVote applies Config.CheckVote to an incoming or outgoing vote request. Leadership transfers are exempt.
func (d *Guard) checkVote(message any) error {
	switch in := message.(type) {
	case *raft.RequestPreVoteRequest:
		return d.cfg.CheckVote(in.LastLogTerm)
	case *raft.RequestVoteRequest:
		if !in.LeadershipTransfer {
			return d.cfg.CheckVote(in.LastLogTerm)
		}
	}
	return nil
}

func (d *Guard) received(call raft.RPC) {
	in, ok := call.Command.(*raft.AppendEntriesRequest)
	if ok {
		d.cfg.Elections.Received(in.Term)
	}
	if ok && in.LeaderCommitIndex > 0 {
		d.cfg.Committed(in.Term, in.LeaderCommitIndex)
	}
}

// Deliver passes a message to raft. If raft is stuck in a disk write, Deliver responds with an
// error instead of blocking.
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
	if now, ok := d.cfg.Address(id); ok {
		return raft.ServerAddress(now)
	}
	return addr
}

func (d *Guard) Consumer() <-chan raft.RPC { return d.in }

// SetHeartbeatHandler implements raft.Transport. The handler runs concurrently with raft's main loop, so heartbeats that could
// change the term or role go to the main loop instead. If the handler changed the term, a deposed leader could append its pending
// writes under its successor's term, and keep them in place of the successor's entries.
func (d *Guard) SetHeartbeatHandler(handle func(raft.RPC)) {
	d.Transport.SetHeartbeatHandler(func(call raft.RPC) {
		if d.cfg.Gate.IsShut() {
			call.Respond(nil, disklog.ErrGateShut)
			return
		}
		if err := d.checkHistory(call.Command); err != nil {
			respondError(call, err)
			return
		}
		d.received(call)
		if in, ok := call.Command.(*raft.AppendEntriesRequest); ok && !d.cfg.Elections.Follows(in.Term) {
			d.Deliver(call)
			return
		}
		// raft responds before handle returns, or not at all if it has shut down. The connection
		// outlives a replaced raft instance, so always respond, or the leader would wait for
		// transportTimeout.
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

func (d *Guard) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	if d.cfg.Gate.IsShut() {
		return nil, disklog.ErrGateShut
	}
	inner, err := d.Transport.AppendEntriesPipeline(id, d.currentAddress(id, addr))
	if err != nil {
		return nil, err
	}
	p := &pipeline{sending: make(chan struct{}, 1), AppendPipeline: inner, guard: d}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pipelinesClosed {
		_ = inner.Close() // never fails
		return nil, raft.ErrTransportShutdown
	}
	d.pipelines[p] = struct{}{}
	return p, nil
}

// ClosePipelines closes all pipelines, so that raft's shutdown cannot deadlock. Shutdown waits for
// the sending goroutine, which may be blocked on a full pipeline because raft stops reading
// responses after the first failure.
func (d *Guard) ClosePipelines() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pipelinesClosed = true
	for p := range d.pipelines {
		_ = p.AppendPipeline.Close() // never fails
	}
}

func (d *Guard) appendEntries(id raft.ServerID, addr raft.ServerAddress,
	in *raft.AppendEntriesRequest, out *raft.AppendEntriesResponse) error {
	if d.cfg.Gate.IsShut() {
		return disklog.ErrGateShut
	}
	sent := d.cfg.Clock.Now()
	err := d.Transport.AppendEntries(id, d.currentAddress(id, addr), d.withLineage(d.withoutStaleCommit(in)), out)
	if err == nil && out.Success {
		d.cfg.Elections.Answered(id, in.Term, sent)
	}
	return err
}

// withoutStaleCommit returns the request to send. If Config.Outdated reports true, the result is a copy without the commit index.
func (d *Guard) withoutStaleCommit(in *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if in.LeaderCommitIndex == 0 || !d.cfg.Outdated() {
		return in
	}
	out := *in
	out.LeaderCommitIndex = 0
	return &out
}

func (d *Guard) RequestVote(id raft.ServerID, addr raft.ServerAddress, in *raft.RequestVoteRequest, out *raft.RequestVoteResponse) error {
	if d.cfg.Gate.IsShut() {
		return disklog.ErrGateShut
	}
	if !in.LeadershipTransfer {
		if err := d.cfg.Elections.CheckCandidacy(); err != nil {
			return err
		}
	}
	if err := d.checkVote(in); err != nil {
		return fmt.Errorf("the request was not sent: %w", err)
	}
	return d.Transport.RequestVote(id, d.currentAddress(id, addr), in, out)
}

// RequestPreVote implements raft.WithPreVote.
func (d *Guard) RequestPreVote(id raft.ServerID, addr raft.ServerAddress,
	in *raft.RequestPreVoteRequest, out *raft.RequestPreVoteResponse) error {
	d.cfg.Histories.AwaitStart()
	t, ok := d.Transport.(raft.WithPreVote)
	switch {
	case !ok:
		return errNoPreVote
	case d.cfg.Gate.IsShut():
		return disklog.ErrGateShut
	}
	if err := d.cfg.Elections.CheckCandidacy(); err != nil {
		return err
	}
	if err := d.checkVote(in); err != nil {
		return fmt.Errorf("the request was not sent: %w", err)
	}
	return t.RequestPreVote(id, d.currentAddress(id, addr), in, out)
}

func (d *Guard) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress,
	in *raft.InstallSnapshotRequest, out *raft.InstallSnapshotResponse, data io.Reader) error {
	if d.cfg.Gate.IsShut() {
		return disklog.ErrGateShut
	}
	sent := *in
	sent.Leader = d.cfg.Histories.Lineage(0)
	return d.Transport.InstallSnapshot(id, d.currentAddress(id, addr), &sent, out, data)
}

func (d *Guard) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, in *raft.TimeoutNowRequest, out *raft.TimeoutNowResponse) error {
	d.cfg.Elections.Revoke()
	err := d.Transport.TimeoutNow(id, d.currentAddress(id, addr), in, out)
	if err == nil {
		d.cfg.Elections.AwaitSuccessor()
	}
	return err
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
