package push

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/view"
)

// maxSharedAge is the greatest LeaderAge with which a session may use the shared heartbeat (opBeat). It allows for one heartbeat
// interval plus a follower's lag.
//
// The value must be below view.LeaderSilence. An opBeat reports the greatest age among its sessions, so one lagging session could
// make all of them seem leaderless.
const maxSharedAge = view.LeaderSilence - 40*time.Millisecond

// writerState is the writer's state of a session.
type writerState struct {
	beatDue bool          // the next call of subscriber.Next asks for a heartbeat
	last    view.Position // of the last heartbeat or opJoin
	joined  bool          // each opBeat counts as a heartbeat of this session
	turn    uint64        // the last round in which the session had its turn

	head    *head     // of the event that is being sent, or nil
	content []byte    // the unsent rest of the current event
	since   time.Time // when the head's age was measured
}

// round collects the frames of one write.
type round struct {
	number  uint64
	buf     []byte
	beat    bool          // the round ends with an opBeat
	stamped bool          // buf has an opStamp
	began   time.Time     // start of the round, before any age was measured
	age     time.Duration // the greatest age of a joined session
}

// write sends frames until ctx is done or the connection fails.
func (c *sharedConn) write(ctx context.Context) {
	const keep = 32 << 10 // largest buffer to retain
	// All connections send their heartbeats at the same time, because waking up costs more than sending a heartbeat.
	untilBeat := func() time.Duration { return c.interval - time.Since(c.server.began)%c.interval }
	tick := time.NewTimer(untilBeat())
	defer tick.Stop()
	var r round
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.woken:
		case <-tick.C:
			tick.Reset(untilBeat())
			c.beat.Store(true)
			c.checkRefusals(ctx)
		}
		r = round{number: r.number + 1, buf: r.buf[:0], beat: c.beat.Swap(false), began: time.Now()}
		c.fill(&r)
		if len(r.buf) == 0 {
			continue
		}
		_ = c.SetWriteDeadline(time.Now().Add(writeTimeout)) // if it fails, the write fails too
		if _, err := c.Write(r.buf); err != nil {
			return
		}
		if cap(r.buf) > keep {
			r.buf = nil
		}
	}
}

// fill collects the frames for one write. It visits each ready session once, or every session if a heartbeat is due.
func (c *sharedConn) fill(r *round) {
	c.mu.Lock()
	r.buf, c.replies = append(r.buf, c.replies...), nil
	ready := c.ready
	c.ready = nil
	for _, s := range ready {
		s.queued = false
	}
	list := ready
	if r.beat {
		list = slices.Concat(ready, c.all())
	}
	c.mu.Unlock()
	if c.probed.Swap(false) {
		r.buf = sharedFrame{op: opStamp, body: c.appendStamp(nil)}.append(r.buf)
		r.buf = sharedFrame{op: opProbed}.append(r.buf)
	}
	var starved, unfinished []*serverSession
	for i, s := range list {
		if s.turn == r.number || s.ended.Load() {
			continue
		}
		s.turn = r.number
		before := len(r.buf)
		more, confirmed := c.turn(s, r)
		more = more || (confirmed && i < len(ready)) // events may follow the heartbeat
		switch {
		case more && len(r.buf) == before:
			starved = append(starved, s)
		case more:
			unfinished = append(unfinished, s)
		}
		if r.beat && s.joined && !confirmed {
			s.joined, r.buf = false, sharedFrame{op: opLeave, session: s.id}.append(r.buf)
		}
	}
	if r.beat {
		f := beatFrame(r.age + time.Since(r.began))
		f.body = c.appendStamp(f.body)
		r.buf = f.append(r.buf)
	}
	c.requeue(append(starved, unfinished...))
}

// requeue queues sessions that have more to send. It wakes the writer if the send window is open; otherwise the next opEcho does.
func (c *sharedConn) requeue(list []*serverSession) {
	if len(list) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range list {
		if !s.queued {
			s.queued, c.ready = true, append(c.ready, s)
		}
	}
	if c.window.Open() {
		notify.Signal(c.woken)
	}
}

// turn appends about partSize bytes of a session's events to r. It reports whether the session has more to send, and whether the
// round's opBeat serves as the session's heartbeat.
func (c *sharedConn) turn(s *serverSession, r *round) (more, confirmed bool) {
	s.beatDue = s.beatDue || r.beat
	for start := len(r.buf); len(r.buf)-start < partSize; {
		if s.head == nil {
			if s.unread.Load() >= maxUnread {
				return false, false // opRead wakes the session
			}
			e, ok, again, err := s.subscriber.Next(s.beatDue)
			s.beatDue = false
			switch {
			case err != nil:
			case !ok && again.IsZero():
				return false, false
			case !ok:
				s.retry.Reset(time.Until(again))
				return false, false
			case r.beat && s.mayJoin(&e):
				s.join(e.Position, r)
				r.age = max(r.age, e.LeaderAge)
				return false, true
			default:
				err = c.begin(s, e)
			}
			if err != nil {
				c.end(s, err)
				return false, false
			}
		}
		if !c.appendPart(s, r) {
			break
		}
	}
	return true, false
}

// mayJoin reports whether e is a heartbeat that an opBeat can replace.
func (s *serverSession) mayJoin(e *view.Event) bool {
	p := e.Position
	sameEpoch := p.Cluster != "" && p.Cluster == s.last.Cluster && p.Epoch == s.last.Epoch
	return e.Heartbeat && e.LeaderAge <= maxSharedAge && sameEpoch
}

func (s *serverSession) join(p view.Position, r *round) {
	if !s.joined || p != s.last {
		s.joined, s.last, r.buf = true, p, numberFrame(opJoin, s.id, p.Index).append(r.buf)
	}
}

// begin makes e the event that the session is sending.
func (c *sharedConn) begin(s *serverSession, e view.Event) error {
	content, err := encodeContent(c.server.codec, &e)
	if err == nil {
		err = checkSize(len(content))
	}
	if err != nil {
		return err
	}
	if e.Heartbeat {
		s.last = e.Position
	}
	s.head, s.content, s.since = &head{e.Seq, min(e.LeaderAge, maxAge), e.Position}, content, time.Now()
	s.unread.Add(int64(len(content) + eventCost))
	return nil
}

// appendPart appends the next frame of the session's current event. It reports false if the send window is full; heartbeats ignore
// the window. The event's head goes into the last frame, so that its age includes the time that the event has waited.
func (c *sharedConn) appendPart(s *serverSession, r *round) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(s.content) > 0 && !c.window.Open() {
		return false
	}
	if !r.stamped && !c.greeted.IsZero() {
		r.buf, r.stamped = sharedFrame{op: opStamp, body: c.appendStamp(nil)}.append(r.buf), true
	}
	var f sharedFrame
	if len(s.content) > partSize {
		f, s.content = sharedFrame{opPart, s.id, s.content[:partSize]}, s.content[partSize:]
	} else {
		s.head.age = min(s.head.age+time.Since(s.since), maxAge)
		f = sharedFrame{opEvent, s.id, append(s.head.append(nil), s.content...)}
		s.head, s.content, s.joined = nil, nil, false
	}
	r.buf = f.append(r.buf)
	if c.window.Sent(len(f.body)) {
		r.buf = sharedFrame{op: opMark}.append(r.buf)
	}
	return true
}

// checkRefusals sends an opRetry for each refused request that may now get a different answer. The peer waits for the opRetry
// instead of polling, so a datacenter that is down causes no traffic.
func (c *sharedConn) checkRefusals(ctx context.Context) {
	c.mu.Lock()
	watched := maps.Clone(c.watched)
	c.mu.Unlock()
	for r, relayed := range watched {
		s, err := c.server.deps.Subscribe(ctx, r, func() {})
		if errors.Is(err, fault.Unavailable) && errors.Is(err, view.ErrRelayed) == relayed {
			continue
		}
		if err == nil {
			_ = s.Close() // never fails
		}
		c.mu.Lock()
		delete(c.watched, r)
		_ = c.reply(opRetry, 0, r) // if maxReplies is exceeded, the next opOpen ends the connection
		c.mu.Unlock()
	}
}
