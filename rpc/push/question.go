package push

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/inquiry"
	"consul.internal/rpc"
	"consul.internal/rpc/codec"
)

// A server can put a question to a client agent that offers this in its hello. The question is a frame with only questionMark,
// followed by a frame with a numbered rpc.Question. The reply is one frame: questionMark, and the numbered rpc.Answer.
//
// Anybody can send a hello with any node name. A question names nodes and services, so it is sent only after a Pong has shown
// node:write.

const (
	// questionMark is like probeMark.
	questionMark = 0xfd
	// maxQuestions limits the questions on which an agent works at once. It ignores further ones.
	maxQuestions = 16
	// questionWindow limits the agents that have got one question within windowTime and have not answered. Thousands of answers at
	// once would delay the heartbeats, and the agents would mark their names stale.
	questionWindow = 256
	// windowTime is how long a silent agent keeps its place in that window. Thus 5,000 silent agents leave the others their turn.
	windowTime = 50 * time.Millisecond
	// maxAnswer has room for all lookups of an agent.
	maxAnswer = 2 << 20
)

type numbered[T any] struct {
	Number uint64
	Body   T
}

// question is one call of Server.Ask.
type question struct {
	number  uint64
	frames  []byte
	replies chan reply // has room for all outstanding answers
}

type reply struct {
	from   *conn
	answer rpc.Answer
}

// turn is an agent's place in the window of a question.
type turn struct {
	of   *conn
	ends time.Time
}

// questions is the state of the questions on one connection.
type questions struct {
	offered bool
	owed    atomic.Int64 // questions that were sent and not answered, also late ones

	mu     sync.Mutex
	shown  bool        // a Pong has shown node:write
	open   []*question // not answered yet
	unsent []*question // a part of open
}

// Ask puts a question to the connected client agents in the audience, until all have answered or ctx is done. It calls got once for
// each connection, with the folded node name. Agents whose turn has not come in time count as late.
func (s *Server) Ask(ctx context.Context, q rpc.Question, to rpc.Audience, got func(node string, a rpc.Answer)) error {
	asked := &question{number: s.lastQuestion.Add(1)}
	var err error
	if asked.frames, err = appendMessage([]byte{0, 0, 0, 1, questionMark}, s.codec, numbered[rpc.Question]{asked.number, q}); err != nil {
		return err
	}
	all, waiting := s.answerers(to), map[*conn]string{}
	asked.replies = make(chan reply, len(all))
	var window []turn // oldest first
	receive := func(limit <-chan time.Time) {
		select {
		case r := <-asked.replies:
			got(waiting[r.from], r.answer)
			delete(waiting, r.from)
			window = slices.DeleteFunc(window, func(t turn) bool { return t.of == r.from })
		case <-limit:
			window = window[1:]
		case <-ctx.Done():
		}
	}
	lastStart := time.Now().Add(rpc.ServerAnswerTime - rpc.AgentAnswerTime)
	for c, node := range all {
		for len(window) >= questionWindow && ctx.Err() == nil {
			receive(time.After(time.Until(window[0].ends)))
		}
		if ctx.Err() != nil || time.Now().After(lastStart) {
			got(node, rpc.Answer{Cause: inquiry.Late})
			continue
		}
		waiting[c], window = node, append(window, turn{c, time.Now().Add(windowTime)})
		c.ask(asked)
	}
	for len(waiting) > 0 && ctx.Err() == nil {
		receive(nil)
	}
	for c, node := range waiting {
		c.questions.remove(asked.number)
		got(node, rpc.Answer{Cause: c.questions.silence()})
	}
	return nil
}

// silence returns the cause of a missing answer. A connection that has not shown node:write may be a stranger's, and so does not count.
func (qs *questions) silence() inquiry.Cause {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if qs.shown {
		return inquiry.Late
	}
	return inquiry.Disconnected
}

// answerers returns the connections that take questions, with their folded node names.
func (s *Server) answerers(to rpc.Audience) map[*conn]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := map[*conn]string{}
	for node, conns := range s.byNode {
		for _, c := range conns {
			if c.questions.offered && to.Has(node, false) {
				found[c] = node
			}
		}
	}
	return found
}

func (c *conn) ask(q *question) {
	qs := &c.questions
	qs.mu.Lock()
	qs.open, qs.unsent = append(qs.open, q), append(qs.unsent, q)
	shown := qs.shown
	qs.mu.Unlock()
	if shown {
		c.wake()
	} else {
		c.ping(0)
	}
}

// remove returns the open question with a number, or nil, and closes it.
func (qs *questions) remove(number uint64) *question {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	has := func(q *question) bool { return q.number == number }
	at := slices.IndexFunc(qs.open, has)
	if at < 0 {
		return nil
	}
	q := qs.open[at]
	qs.open, qs.unsent = slices.DeleteFunc(qs.open, has), slices.DeleteFunc(qs.unsent, has)
	return q
}

// appendUnsent appends the frames of the questions that may be sent now.
func (qs *questions) appendUnsent(b []byte) []byte {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if !qs.shown {
		return b
	}
	for _, q := range qs.unsent {
		b = append(b, q.frames...)
	}
	qs.owed.Add(int64(len(qs.unsent)))
	qs.unsent = nil
	return b
}

// admitQuestions sends the questions that have waited for a Pong, or ends them.
func (c *conn) admitQuestions(pong Pong, mayWrite bool) {
	switch qs := &c.questions; {
	case pong.NodeID == "":
		c.endQuestions(inquiry.Starting)
	case !mayWrite:
		c.endQuestions(inquiry.NoRight)
	default:
		qs.mu.Lock()
		defer qs.mu.Unlock()
		if qs.shown = true; len(qs.unsent) > 0 {
			c.wake()
		}
	}
}

func (c *conn) endQuestions(why inquiry.Cause) {
	qs := &c.questions
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, q := range qs.open {
		q.replies <- reply{c, rpc.Answer{Cause: why}}
	}
	qs.open, qs.unsent = nil, nil
}

// frameLimit waits for the next frame, and returns its size limit. Only an agent that owes an answer may send a large one.
func (c *conn) frameLimit() int {
	_, _ = c.in.Peek(1) // the read of the frame reports an error
	if c.questions.owed.Load() > 0 {
		return maxAnswer
	}
	return maxAsk
}

// receiveAnswer passes an answer to its question. It ignores a late one.
func (c *conn) receiveAnswer(data []byte) error {
	if !c.pings.shown {
		return fault.Newf(fault.Invalid, "an agent answered a question that was not sent")
	}
	c.questions.owed.Add(-1)
	var a numbered[rpc.Answer]
	if err := c.server.codec.Decode(data, &a); err != nil {
		return fault.Newf(fault.Invalid, "could not decode an agent's answer to a question: %w", err)
	}
	c.pings.mu.Lock()
	a.Body.NodeID = c.pings.lastID
	c.pings.mu.Unlock()
	if q := c.questions.remove(a.Number); q != nil {
		q.replies <- reply{c, a.Body}
	}
	return nil
}

// receiveQuestion reads the second frame of a question. It answers in the background, because the answer may need further events.
func (s *Session) receiveQuestion() error {
	data, err := readFrame(s.in, codec.MaxMessage)
	if err != nil {
		return err
	}
	var q numbered[rpc.Question]
	if err := s.codec.Decode(data, &q); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.life.Err() != nil || s.answering.Load() >= maxQuestions {
		return nil
	}
	s.answering.Add(1)
	s.wg.Go(func() {
		defer s.answering.Add(-1)
		_ = writeMarked(s, questionMark, numbered[rpc.Answer]{q.Number, s.answer(s.life, q.Body)}) // a failure ends the session
	})
	return nil
}
