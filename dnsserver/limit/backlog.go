package limit

import (
	"hash/maphash"
	"net/netip"
)

// backlog is a bounded FIFO queue. It counts elements by client, so that a busy client cannot push out other clients' elements.
// Clients whose addresses have the same hash count as one client.
type backlog[T any] struct {
	seed     maphash.Seed
	ring     []backlogItem[T]
	first, n int
	counts   [256]int // number of elements, by hash of the client address
	clients  int      // how many counts are not zero
}

type backlogItem[T any] struct {
	v      T
	client uint8
}

func newBacklog[T any](size int) *backlog[T] {
	return &backlog[T]{seed: maphash.MakeSeed(), ring: make([]backlogItem[T], size)}
}

// len returns the number of elements. The backlog may be nil.
func (b *backlog[T]) len() int {
	if b == nil {
		return 0
	}
	return b.n
}

func (b *backlog[T]) at(i int) *backlogItem[T] { return &b.ring[(b.first+i)%len(b.ring)] }

// push adds v. If the backlog is full, push first drops the oldest element from a client that has at least the average number of
// elements.
func (b *backlog[T]) push(v T, from netip.Addr) (dropped T, full bool) {
	if full = b.n == len(b.ring); full {
		i := 0
		for b.counts[b.at(i).client]*b.clients < b.n {
			i++
		}
		for ; i > 0; i-- {
			*b.at(i), *b.at(i - 1) = *b.at(i - 1), *b.at(i)
		}
		dropped = b.pop()
	}
	client := uint8(maphash.Comparable(b.seed, from))
	if b.counts[client]++; b.counts[client] == 1 {
		b.clients++
	}
	*b.at(b.n) = backlogItem[T]{v, client}
	b.n++
	return dropped, full
}

// pop removes the oldest element.
func (b *backlog[T]) pop() T {
	oldest := *b.at(0)
	*b.at(0) = backlogItem[T]{}
	b.first, b.n = (b.first+1)%len(b.ring), b.n-1
	if b.counts[oldest.client]--; b.counts[oldest.client] == 0 {
		b.clients--
	}
	return oldest.v
}
