package enroll

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/ca"
	"consul.internal/rpc"
	"consul.internal/rpc/codec"
)

const (
	// maxRequest is the request size limit, enough for the largest CSR plus the longest chain.
	maxRequest = 96 << 10
	// maxReply is the reply size limit, enough for the longest list of roots.
	maxReply = 2 << 20
	// serveTimeout is shorter than the server port's default handshake timeout, so that the agent
	// receives an error message before the connection is closed.
	serveTimeout = 4 * time.Second
	// askTimeout bounds the exchange with one server.
	askTimeout = 10 * time.Second
)

// request asks for a certificate, for the server's cluster, or else for the roots.
type request struct {
	Sign        *rpc.CASignRequest
	Identify    *rpc.RaftStatsRequest `cbor:",omitempty"`
	Consistency rpc.Consistency
}

type reply struct {
	Roots *rpc.CARootsReply
	Sign  *rpc.CASignReply
	Stats *rpc.RaftStatsReply `cbor:",omitempty"`
	Kind  fault.Kind
	Error string
}

// Serve answers a single request on c. The caller must set c's deadline and close c.
func Serve(ctx context.Context, c net.Conn, servers rpc.Caller) error {
	var in request
	if err := receive(c, maxRequest, &in); err != nil {
		return fmt.Errorf("could not read an agent's request for its certificate: %w", err)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, serveTimeout,
		errors.New("no server answered the request for a certificate in time; check that the cluster has a leader"))
	defer cancel()
	var out reply
	var err error
	if in.Identify != nil {
		out.Stats, err = identify(ctx, servers, in.Identify)
	} else if in.Sign == nil {
		out.Roots, err = rpc.Call(ctx, servers, rpc.CARoots,
			&rpc.CARootsRequest{ReadOptions: rpc.ReadOptions{Consistency: in.Consistency}, Create: true})
	} else if err = checkAgent(in.Sign); err == nil {
		out.Sign, err = rpc.Call(ctx, servers, rpc.CASign, in.Sign)
	}
	if err != nil {
		out.Kind, out.Error = fault.Of(err), err.Error()
	}
	return send(c, out)
}

// identify returns what gossip shows anyway, with the ages by which a client agent recognizes a successor.
func identify(ctx context.Context, servers rpc.Caller, in *rpc.RaftStatsRequest) (*rpc.RaftStatsReply, error) {
	out, err := rpc.Call(ctx, servers, rpc.RaftStats, in)
	if err != nil || !out.HasID {
		return nil, err
	}
	return &rpc.RaftStatsReply{HasID: true, ClusterID: out.ClusterID, Age: out.Age, Uptime: out.Uptime}, nil
}

// checkAgent returns an error unless the request asks for the certificate of an agent in the local datacenter.
func checkAgent(in *rpc.CASignRequest) error {
	csr, err := ca.ParseCSR(in.CSR)
	if err != nil {
		return fault.With(fault.Invalid, err)
	}
	if id, err := ca.ParseID(csr.URIs); err != nil || (id.Agent != "" && in.Datacenter == "") {
		return err
	}
	return fault.Newf(fault.Denied, "a connection without a client certificate gets only the certificate of an agent of this datacenter")
}

// Client is an rpc.Caller that supports only rpc.CASign and non-blocking rpc.CARoots calls.
type Client struct {
	// Servers returns the addresses to try, in order.
	Servers func() []string
	Dial    func(ctx context.Context, addr string) (net.Conn, error)
}

// Call implements rpc.Caller by trying each server in turn.
func (c Client) Call(ctx context.Context, _ string, in, out any) error {
	var req request
	var got reply
	req.Sign, _ = in.(*rpc.CASignRequest)
	if read := rpc.ReadOf(in); read != nil {
		req.Consistency = read.Consistency
	}
	err := fault.Newf(fault.Unavailable, "No known Consul servers: check retry_join")
	for _, addr := range c.Servers() {
		got.Roots, _ = out.(*rpc.CARootsReply)
		got.Sign, _ = out.(*rpc.CASignReply)
		if err = c.ask(ctx, addr, req, &got); err == nil || errors.Is(err, fault.Denied) || errors.Is(err, fault.Invalid) {
			break
		}
	}
	return err
}

// Identify asks the server with a node ID for its cluster. It returns nil if that server does not answer at addr. A cluster that was
// founded anew has another authority, so it answers a client agent of its predecessor in no other way.
func (c Client) Identify(ctx context.Context, id, addr string) *rpc.RaftStatsReply {
	var got reply
	if c.ask(ctx, addr, request{Identify: &rpc.RaftStatsRequest{ID: id}}, &got) != nil {
		return nil
	}
	return got.Stats
}

func (c Client) ask(ctx context.Context, addr string, in request, out *reply) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	conn, err := c.Dial(ctx, addr)
	if err != nil {
		return fault.Newf(fault.Unavailable, "could not ask server %s for a certificate: %v", addr, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })() // interrupts reads and writes
	if err = send(conn, in); err == nil {
		err = receive(conn, maxReply, out)
	}
	if err != nil {
		return fault.Newf(fault.Unavailable, "server %s did not answer the request for a certificate: %w", addr, err)
	}
	if out.Error != "" {
		return fault.With(out.Kind, errors.New(out.Error))
	}
	return nil
}

func send(w io.Writer, message any) error {
	c, err := codec.New()
	if err != nil {
		return err
	}
	data, err := c.Encode(message)
	if err == nil {
		_, err = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(data))), data...))
	}
	return err
}

var errTooLarge = errors.New("the certificate request or its reply is too large")

func receive(r io.Reader, limit uint32, message any) error {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return err
	}
	if size > limit {
		return fmt.Errorf("%w: it has %d bytes; the maximum is %d", errTooLarge, size, limit)
	}
	data, err := io.ReadAll(io.LimitReader(r, int64(size))) // allocate only for bytes that actually arrive
	if err != nil {
		return err
	}
	c, err := codec.New()
	if err != nil {
		return err
	}
	return c.Decode(data, message)
}
