package wire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/roundtrip"
	"consul.internal/rpc/keyed"
)

// This file applies package keyed to the connections of the server port.

// connect opens a connection without certificates to a server of a datacenter, and proves the gossip key if the server wants that.
func (m *Mux) connect(ctx context.Context, datacenter, addr string, hasTLS bool) (net.Conn, error) {
	to := keyed.Place{Datacenter: cmp.Or(datacenter, m.deps.Datacenter), Addr: addr}
	method, err := m.deps.Keys.Method(ctx, to, hasTLS)
	if err != nil {
		return nil, err
	}
	c, err := m.connectBy(ctx, datacenter, to, method)
	if method == keyed.ProofIfKnown && isEnd(err) {
		return m.connectBy(ctx, datacenter, to, keyed.NoProof)
	}
	return c, err
}

func (m *Mux) connectBy(ctx context.Context, datacenter string, to keyed.Place, method keyed.Method) (net.Conn, error) {
	began := time.Now()
	raw, err := m.dialIn(ctx, datacenter, to.Addr)
	if err != nil {
		return nil, err
	}
	roundtrip.Connected(ctx, time.Since(began))
	c := m.deps.Keys.Track(raw)
	if err := keyed.ConnOf(c).Dialed(ctx, to, method); err != nil {
		_ = c.Close() // the handshake error is the one to report
		return nil, fmt.Errorf("could not prove the gossip key to the server: %w", err)
	}
	return c, nil
}

// acceptKey lets the dialer prove a gossip key, and returns the first byte that follows.
func (m *Mux) acceptKey(ctx context.Context, c net.Conn) (first byte, err error) {
	release, err := m.takeHandshakeTurn(ctx)
	if err != nil {
		return 0, err
	}
	err = keyed.ConnOf(c).Accept(ctx)
	release()
	if err == nil {
		first, err = readByte(c)
	}
	switch {
	case errors.Is(err, io.EOF):
		return 0, errAbandoned
	case err != nil && fault.Of(err) != fault.Denied:
		return 0, fmt.Errorf("an agent has failed to prove the gossip key: %w", err)
	}
	return first, err
}

// useOf returns what a connection with a first byte is for.
func useOf(first byte) keyed.Use {
	switch first {
	case firstRaft:
		return keyed.Raft
	case FirstPaths:
		return keyed.Gossip // see AdmitForwarding
	}
	return keyed.Calls
}

// AdmitForwarding returns an error unless a connection from Paths may carry calls too.
func (*Mux) AdmitForwarding(ctx context.Context, c net.Conn) error {
	return keyed.ConnOf(c).Admit(ctx, keyed.Calls)
}
