package recurse

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
)

// tlsSession is a connection for DNS over TLS (RFC 7858). Queries do not wait for each other, and replies come in any order
// (RFC 7766, section 6.2.1.1).
type tlsSession struct {
	c       *tls.Conn
	writing chan struct{} // a write lock; a channel, so that waiting can be canceled
	done    chan struct{} // closed after err is set
	err     error
	reader  sync.WaitGroup

	mu      sync.Mutex
	started bool
	nextID  uint16
	pending map[uint16]chan []byte
}

func newTLSSession(c *tls.Conn) *tlsSession {
	s := &tlsSession{c: c, writing: make(chan struct{}, 1), done: make(chan struct{}), pending: map[uint16]chan []byte{}}
	s.reader.Go(func() {
		s.err = s.read()
		close(s.done)
		_ = c.NetConn().Close() // the read error takes precedence
	})
	return s
}

// read delivers each reply to the query that waits for it. Replies to abandoned queries are dropped.
func (s *tlsSession) read() error {
	for {
		wire, err := readFrame(s.c)
		if err != nil {
			return fmt.Errorf("the TLS connection has ended: %w", err)
		}
		if !isReply(wire) {
			return errGarbage
		}
		s.mu.Lock()
		select {
		case s.pending[binary.BigEndian.Uint16(wire)] <- wire:
		default:
		}
		s.mu.Unlock()
	}
}

// register assigns a free message ID to a query. The session's first query keeps its original ID (own). Later queries get
// sequential IDs, so that a late reply does not match a new query.
func (s *tlsSession) register(own uint16, reply chan []byte) (uint16, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.pending) >= math.MaxUint16 {
		return 0, errors.New("the TLS connection has no free message ID")
	}
	if !s.started {
		s.started, s.nextID = true, own
	}
	for s.pending[s.nextID] != nil {
		s.nextID++
	}
	id := s.nextID
	s.nextID++
	s.pending[id] = reply
	return id, nil
}

func (s *tlsSession) roundTrip(ctx context.Context, wire []byte) (response, error) {
	reply := make(chan []byte, 1)
	id, err := s.register(binary.BigEndian.Uint16(wire), reply)
	if err != nil {
		return response{}, err
	}
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.pending, id)
	}()
	framed := frame(wire)
	binary.BigEndian.PutUint16(framed[2:], id)
	if err := s.write(ctx, framed); err != nil {
		return response{}, err
	}
	var got []byte
	select {
	case got = <-reply:
	case <-ctx.Done():
		return response{}, ctx.Err()
	case <-s.done:
		if len(reply) == 0 {
			return response{}, s.err
		}
		got = <-reply
	}
	copy(got, wire[:2])
	return response{wire: got}, nil
}

func (s *tlsSession) write(ctx context.Context, framed []byte) error {
	select {
	case s.writing <- struct{}{}:
		defer func() { <-s.writing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	end, _ := ctx.Deadline()
	_ = s.c.SetWriteDeadline(end) // if it fails, so does the write
	_, err := s.c.Write(framed)
	if err != nil {
		_ = s.c.NetConn().Close() // a part of the message may have been sent
	}
	return err
}

func (s *tlsSession) closed() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

func (s *tlsSession) close() {
	_ = s.c.NetConn().Close() // tls.Conn.Close sends an alert, which blocks if the server does not read
	s.reader.Wait()
}
