package link

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/libp2p/go-yamux/v5"

	"consul.internal/internal/roundtrip"
	"consul.internal/internal/sleep"
)

const (
	// pingAfter is how long a link may be quiet before its other end is pinged.
	pingAfter = time.Second
	// minGrace is how long a ping may stay unanswered before the link counts as unresponsive. Distant servers get three round trips
	// instead. An unresponsive link is avoided and redialed, but stays open until its replacement is ready.
	minGrace = time.Second
	// maxGrace caps how long a ping to a distant server may stay unanswered. That wait is three average round trips, and a server
	// that froze for a while inflates the average.
	maxGrace = 2 * time.Second
	// giveUpAfter is how long a ping or a write may take before the link is closed.
	giveUpAfter = 10 * time.Second
	// maxStreams is the number of streams that the other end may have open. A few are in constant use.
	maxStreams = 512
	// maxWindow limits the bytes in flight on one stream: enough for 100 Mbit/s with a round trip of 150 ms.
	maxWindow = 2 << 20
)

var (
	errReplaced = errors.New("it was dialed again after it had fallen silent")
	errSilent   = errors.New("the other server has not answered for ten seconds")
	errBroken   = errors.New("the connection was closed")
)

// Link is an established connection to a server of another datacenter.
type Link struct {
	Peer     Peer
	Chain    []*x509.Certificate // the peer's, with the leaf first
	Incoming bool                // the other server has dialed
	Address  string              // the dialed address, or the source address of an incoming link

	process string // the peer's Links.process; set only for an incoming link
	conn    *meter
	session *yamux.Session
	ctx     context.Context
	cancel  context.CancelCauseFunc
}

func (l *Link) key() key { return key{l.Peer.Datacenter, l.Peer.ID, l.Incoming} }

func (l *Link) start(ctx context.Context, c net.Conn) (err error) {
	cfg := yamux.DefaultConfig()
	cfg.EnableKeepAlive, cfg.LogOutput, cfg.ConnectionWriteTimeout = false, io.Discard, giveUpAfter
	cfg.MaxIncomingStreams, cfg.MaxStreamWindowSize = maxStreams, maxWindow
	begin := yamux.Client
	if l.Incoming {
		begin = yamux.Server
	}
	l.conn = newMeter(c)
	if l.session, err = begin(l.conn, cfg, nil); err == nil {
		l.ctx, l.cancel = context.WithCancelCause(ctx)
	}
	return err
}

// Up reports whether the link is open and responsive.
func (l *Link) Up() bool { return l.ctx.Err() == nil && l.conn.quiet() < pingAfter+l.grace() }

// Age returns the time since the link was made.
func (l *Link) Age() time.Duration { return time.Since(l.conn.opened) }

func (l *Link) grace() time.Duration { return min(max(minGrace, 3*l.session.RTT()), maxGrace) }

// Open opens a stream. The other end sees it like a new connection to its server port.
func (l *Link) Open(ctx context.Context) (net.Conn, error) {
	s, err := l.session.OpenStream(ctx)
	if err != nil {
		return nil, err
	}
	roundtrip.Connected(ctx, cmp.Or(l.session.RTT(), l.Age())) // opening takes no round trip; the first ping may still be on its way
	return &stream{Stream: s, link: l}, nil
}

// run passes incoming streams to serve until the link ends, and returns the reason for the end. It calls changed when the link
// becomes unresponsive or recovers.
func (l *Link) run(serve func(net.Conn), changed func()) error {
	var wg sync.WaitGroup
	wg.Go(func() { l.watch(changed) })
	wg.Go(func() {
		for {
			s, err := l.session.AcceptStream()
			if err != nil {
				l.cancel(errBroken)
				return
			}
			wg.Go(func() { serve(&stream{Stream: s, link: l}) })
		}
	})
	<-l.ctx.Done()
	_ = l.session.Close() // never fails
	wg.Wait()
	return context.Cause(l.ctx)
}

// watch pings the other end whenever the link is quiet. Pings are needed because a NAT that remaps the address breaks the
// connection without an error.
func (l *Link) watch(changed func()) {
	t := time.NewTimer(pingAfter)
	defer t.Stop()
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-t.C:
		}
		if l.conn.quiet() >= pingAfter {
			silent := time.AfterFunc(l.grace(), changed)
			_, err := l.session.Ping()
			if err != nil && l.conn.quiet() >= giveUpAfter {
				l.cancel(errSilent)
			}
			if !silent.Stop() {
				changed()
			}
		}
		t.Reset(sleep.Aligned(max(pingAfter-l.conn.quiet(), pingAfter/10)))
	}
}
