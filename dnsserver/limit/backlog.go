package limit

import (
	"hash/maphash"
	"net/netip"
	"slices"
)

// backlog is a queue that serves its clients in turn, and each client's elements in order. A busy client can therefore neither
// delay nor push out the elements of other clients. Clients whose addresses have the same hash count as one client.
type backlog[T any] struct {
	seed    maphash.Seed
	clients [256][]backlogItem[T] // by hash of the client address, oldest first
	turns   []uint8               // the clients that have elements, in the order in which they are served
	n       int
	bytes   int
}

type backlogItem[T any] struct {
	v    T
	size int
}

func newBacklog[T any]() *backlog[T] { return &backlog[T]{seed: maphash.MakeSeed()} }

// len returns the number of elements. The backlog may be nil.
func (b *backlog[T]) len() int {
	if b == nil {
		return 0
	}
	return b.n
}

// push adds v, which takes size bytes.
func (b *backlog[T]) push(v T, from netip.Addr, size int) {
	client := uint8(maphash.Comparable(b.seed, from))
	if len(b.clients[client]) == 0 {
		b.turns = append(b.turns, client)
	}
	b.clients[client] = append(b.clients[client], backlogItem[T]{v, size})
	b.n++
	b.bytes += size
}

// pop removes the oldest element of the client whose turn it is.
func (b *backlog[T]) pop() T {
	client := b.turns[0]
	b.turns = b.turns[1:]
	v := b.take(client)
	if len(b.clients[client]) > 0 {
		b.turns = append(b.turns, client)
	}
	return v
}

// drop removes the oldest element of a client that has at least the average number of elements.
func (b *backlog[T]) drop() T {
	i := 0
	for len(b.clients[b.turns[i]])*len(b.turns) < b.n {
		i++
	}
	client := b.turns[i]
	v := b.take(client)
	if len(b.clients[client]) == 0 {
		b.turns = slices.Delete(b.turns, i, i+1)
	}
	return v
}

// take removes a client's oldest element. The caller updates b.turns.
func (b *backlog[T]) take(client uint8) T {
	items := b.clients[client]
	oldest := items[0]
	items[0] = backlogItem[T]{}
	b.clients[client] = items[1:]
	if len(items) == 1 {
		b.clients[client] = nil // free the memory of a burst
	}
	b.n--
	b.bytes -= oldest.size
	return oldest.v
}
