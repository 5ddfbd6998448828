package zoneops

import (
	"context"
	"sync"

	"consul.internal/server/backend"
)

// This file serializes writes to DNS zones. A write is computed from the zone's current version under a per-zone lock (lockZone).
// It is committed under a global lock (LockZones), because the raft log entries of two multi-part patches must not interleave.

// zoneLocks has a lock for each zone that a write holds or waits for. The zero value is ready for use.
type zoneLocks struct {
	mu     sync.Mutex
	byName map[string]*zoneLock
}

type zoneLock struct {
	lock  backend.Lock
	users int
}

// use returns a zone's lock without acquiring it. The lock is reference-counted; call done to drop the reference.
func (all *zoneLocks) use(name string) (lock backend.Lock, done func()) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byName == nil {
		all.byName = map[string]*zoneLock{}
	}
	l := all.byName[name]
	if l == nil {
		l = &zoneLock{lock: backend.NewLock()}
		all.byName[name] = l
	}
	l.users++
	return l.lock, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		if l.users--; l.users == 0 {
			delete(all.byName, name)
		}
	}
}

// lockZone acquires the per-zone lock under which a write is computed. A caller that also needs LockZones must call lockZone first.
func (s *Ops) lockZone(ctx context.Context, name string) (unlock func(), err error) {
	lock, done := s.zoneLocks.use(name)
	if err := s.LockAsLeader(ctx, lock, "DNS zones"); err != nil {
		done()
		return nil, err
	}
	return func() {
		<-lock
		done()
	}, nil
}

// LockZones acquires the global lock under which writes to DNS zones are committed.
func (s *Ops) LockZones(ctx context.Context) (unlock func(), err error) {
	if err := s.LockAsLeader(ctx, s.commitLock, "DNS zones"); err != nil {
		return nil, err
	}
	if err := s.jumpIfDue(ctx); err != nil { // raise serials first, so that no write reuses the serial of a lost change
		<-s.commitLock
		return nil, err
	}
	return func() { <-s.commitLock }, nil
}
