package proxyprocess

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"consul.internal/rpc/codec"
)

// session is one side of a connection between the agent and a Process.
type session struct {
	framer
	life context.Context // ends with the connection
	end  context.CancelFunc
	wg   sync.WaitGroup

	mu      sync.Mutex
	calls   uint64
	waiting map[uint64]chan *call
}

func newSession(ctx context.Context, c net.Conn, with *codec.Codec) *session {
	s := &session{framer: framer{Conn: c, codec: with}, waiting: map[uint64]chan *call{}}
	s.life, s.end = context.WithCancel(ctx)
	return s
}

// method is a handler for incoming calls. It obtains a call's arguments by calling decode.
type method func(ctx context.Context, name string, decode func(any) error) (any, error)

func unknownMethod(name string) error {
	return fmt.Errorf("the agent and the proxy run different releases, and one lacks %q; run: systemctl reload consul-proxy", name)
}

// run reads messages until the connection ends, and then waits for the session's goroutines.
func (s *session) run(answer method, handle func(*message)) error {
	s.wg.Go(func() {
		<-s.life.Done()
		_ = s.Close()
	})
	defer s.wg.Wait()
	defer s.end()
	for {
		var m message
		switch err := s.receive(&m); {
		case err != nil:
			return err
		case m.Call != nil:
			s.wg.Go(func() { s.reply(m.Call, answer) })
		case m.Reply != nil:
			s.mu.Lock()
			if to := s.waiting[m.Reply.ID]; to != nil {
				to <- m.Reply
				delete(s.waiting, m.Reply.ID)
			}
			s.mu.Unlock()
		default:
			handle(&m)
		}
	}
}

func (s *session) reply(c *call, answer method) {
	ctx, cancel := context.WithTimeout(s.life, patience)
	defer cancel()
	reply := &call{ID: c.ID}
	out, err := answer(ctx, c.Method, func(v any) error { return s.codec.Decode(c.Body, v) })
	if err == nil {
		reply.Body, err = s.codec.Encode(out)
	}
	reply.Err = failureOf(err)
	_ = s.send(message{Reply: reply})
}

// call invokes the named method on the peer and decodes the reply into out.
func (s *session) call(ctx context.Context, name string, in, out any) error {
	body, err := s.codec.Encode(in)
	if err != nil {
		return err
	}
	replied := make(chan *call, 1)
	s.mu.Lock()
	s.calls++
	id := s.calls
	s.waiting[id] = replied
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.waiting, id)
	}()
	_ = s.send(message{Call: &call{ID: id, Method: name, Body: body}}) // a failure ends the session
	select {
	case r := <-replied:
		if r.Err != nil {
			return r.Err.err()
		}
		return s.codec.Decode(r.Body, out)
	case <-ctx.Done():
		return ctx.Err()
	case <-s.life.Done():
		return errors.New("the connection between the agent and the proxy has ended")
	}
}
