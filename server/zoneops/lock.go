package zoneops

import (
	"context"
	"sync"

	"consul.internal/server/backend"
)

// This file orders the writes to DNS zones. A write is computed from its zone as it is, under lockZone. It is committed under
// LockZones, because the log has room for the parts of one patch at a time.

// zoneLocks has a lock for each zone that a write holds or waits for. The zero value is ready for use.
type zoneLocks struct {
	mu     sync.Mutex
	byName map[string]*zoneLock
}

type zoneLock struct {
	lock  backend.Lock
	users int
}

// use returns the lock of a zone, which stays the same until done is called.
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

// lockZone waits for the lock to compute a write to one DNS zone. A caller that needs LockZones too must call it afterwards.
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

// LockZones waits for the lock to commit a write to any DNS zone.
func (s *Ops) LockZones(ctx context.Context) (unlock func(), err error) {
	if err := s.LockAsLeader(ctx, s.commitLock, "DNS zones"); err != nil {
		return nil, err
	}
	if err := s.jumpIfDue(ctx); err != nil { // no write may get a serial that was lost
		<-s.commitLock
		return nil, err
	}
	return func() { <-s.commitLock }, nil
}
