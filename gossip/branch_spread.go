package gossip

import (
	"math"
	"sync"
	"time"
)

// This file makes a hub's broadcasts reach every member.
//
// Gossip sends a broadcast to a few random members, and relies on them to pass it on. A branch cannot do that, because its hub drops
// what it says about other datacenters. With 100 branches, the 42 transmissions of the hub would miss two members in three. The hub
// therefore sends each broadcast to all live members when it first sends it to a branch.
//
// Only the hub's own packets count. The pace of its gossip thus limits the traffic that a branch can cause.

const (
	// spreadMemory is how long a broadcast is remembered at least. Its retransmissions normally end sooner.
	spreadMemory = time.Minute
	// maxSpread is the number of broadcasts after which spreadMemory ends early.
	maxSpread = 4096
)

// spreadLog remembers the broadcasts that were sent to all members.
type spreadLog struct {
	mu            sync.Mutex
	recent, older map[string]bool
	since         time.Time // when recent was begun
}

// add records a message, and reports whether it is new.
func (s *spreadLog) add(msg []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.since) >= spreadMemory || len(s.recent) >= maxSpread {
		s.recent, s.older, s.since = map[string]bool{}, s.recent, time.Now()
	}
	known := s.recent[string(msg)] || s.older[string(msg)]
	s.recent[string(msg)] = true
	return !known
}

// Spread sends the new broadcasts in a packet to all live members. The packet is one that this server's pool has addressed to a branch.
// Suspicions are left out, because a refutation or a death follows each.
func (b *Border) Spread(packet []byte) {
	plain, err := b.keys.decryptPacket(packet)
	if err != nil {
		return
	}
	var news [][]byte
	for _, msg := range splitPacket(plain[len(b.keys.header):]) {
		if (msg[0] == wireAlive || msg[0] == wireDead || isOpenBroadcast(msg)) && b.spread.add(msg) {
			news = append(news, msg)
		}
	}
	if len(news) == 0 {
		return
	}
	msg := joinPacket(news)
	for _, to := range b.pool.filter.some(math.MaxInt, b.pool.cfg.Name) {
		b.send(to.at, msg)
	}
}
