package observe

import (
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// Protocol identifies a transport protocol. The values match dnstap's SocketProtocol enum.
type Protocol uint8

const (
	UDP   Protocol = 1
	TCP   Protocol = 2
	TLS   Protocol = 3
	HTTPS Protocol = 4
)

// Exchange is a query and its reply.
type Exchange struct {
	From      netip.AddrPort // port 0 if unknown
	Protocol  Protocol
	QueryTime time.Time
	ReplyTime time.Time
	Query     []byte
	Reply     []byte // empty if none was sent
}

const (
	// queueLen and queueBytes size the queue for a few seconds of normal load, or tens of
	// milliseconds of a flood.
	queueLen   = 4096
	queueBytes = 8 << 20
)

// queue buffers exchanges until they are written.
type queue struct {
	ch      chan *Exchange
	pool    sync.Pool // *Exchange
	bytes   atomic.Int64
	dropped atomic.Uint64
	written atomic.Uint64
}

func newQueue() *queue { return &queue{ch: make(chan *Exchange, queueLen)} }

// put queues a copy of an exchange, or drops it if the queue is full. It never waits.
func (q *queue) put(e *Exchange) {
	n := int64(len(e.Query) + len(e.Reply))
	if q.bytes.Add(n) > queueBytes {
		q.bytes.Add(-n)
		q.dropped.Add(1)
		return
	}
	c, ok := q.pool.Get().(*Exchange)
	if !ok {
		c = new(Exchange)
	}
	query, reply := append(c.Query[:0], e.Query...), append(c.Reply[:0], e.Reply...)
	*c = *e
	c.Query, c.Reply = query, reply
	select {
	case q.ch <- c:
	default:
		q.release(c, false)
	}
}

// release counts e as written or dropped and returns it to the pool.
func (q *queue) release(e *Exchange, written bool) {
	q.bytes.Add(-int64(len(e.Query) + len(e.Reply)))
	if written {
		q.written.Add(1)
	} else {
		q.dropped.Add(1)
	}
	q.pool.Put(e)
}
