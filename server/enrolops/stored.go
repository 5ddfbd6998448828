package enrolops

import (
	"bytes"
	"context"
	"encoding/json"
	"sync"

	"github.com/hashicorp/go-memdb"

	"consul.internal/generic"
	"consul.internal/model/capability"
	"consul.internal/model/trust"
	"consul.internal/store/fsm"
)

// This file keeps the ledger and its copy in raft equal.

// copies remembers the objects that were merged, so that each is decoded once.
type copies struct {
	mu     sync.Mutex
	merged map[*generic.Object]bool
}

// Run merges each change in raft into the ledger, until ctx is done. It runs on every enrolled server. It also removes the first
// management token from the identity, so that the token cannot be created again after an administrator has deleted it.
func (s *Ops) Run(ctx context.Context) {
	for ctx.Err() == nil {
		ws := memdb.NewWatchSet()
		s.read(ws)
		if s.keeper.State().Management != "" {
			now := s.Store.State().ACLs(ws)
			now.TokenIndex() // adds new tokens to ws
			if now.Bootstrapped() > 0 {
				s.keeper.ForgetManagement()
			}
		}
		_ = ws.WatchCtx(ctx) // fails only when ctx is done
	}
}

// read merges the copy in raft into the ledger. It ignores a copy from the snapshot of another site or federation.
func (s *Ops) read(ws memdb.WatchSet) {
	s.copies.mu.Lock()
	defer s.copies.mu.Unlock()
	stored, ours := s.storedLedger(ws)
	if !ours {
		return
	}
	var records []*trust.Machine
	merged := map[*generic.Object]bool{}
	for _, o := range s.records(ws) {
		if m := new(trust.Machine); !s.copies.merged[o] && json.Unmarshal(o.Value, m) == nil {
			records = append(records, m)
		}
		merged[o] = true
	}
	if _, still := s.storedLedger(nil); !still { // a restore came in between
		return
	}
	s.copies.merged = merged
	s.keeper.Merge(stored.Merge(trust.Of(records...)))
}

func (s *Ops) storedLedger(ws memdb.WatchSet) (_ *trust.Ledger, ours bool) {
	var stored trust.Stored
	_, o := s.Store.State().Object(ws, trust.KindLedger, trust.KindLedger)
	if o == nil || json.Unmarshal(o.Value, &stored) != nil {
		return nil, false
	}
	id := s.keeper.State()
	return &stored.Ledger, stored.Site == id.Self.Site && len(stored.Ledger.Roots) > 0 && !id.Ledger.IsForeign(&stored.Ledger)
}

func (s *Ops) records(ws memdb.WatchSet) []*generic.Object {
	_, active := s.Store.State().Objects(ws, trust.KindMachines)
	_, revoked := s.Store.State().Objects(ws, trust.KindRevoked)
	return append(active, revoked...)
}

func kindOf(m *trust.Machine) string {
	if m.Revoked.IsZero() {
		return trust.KindMachines
	}
	return trust.KindRevoked
}

// AheadOfLeader reports whether this server is a follower that has news of other sites which raft lacks.
func (s *Ops) AheadOfLeader() bool {
	stored, ours := s.storedLedger(nil)
	if !ours || s.Store.IsLeader() {
		return false
	}
	l := s.keeper.State().Ledger
	for _, m := range l.Servers {
		if _, o := s.Store.State().Object(nil, kindOf(m), m.ID()); o == nil {
			return true
		}
	}
	return l.HasNewsFor(stored)
}

// commit merges more into the copy in raft, and then into the ledger. It also writes whatever else raft lacks, as after a restore.
// The caller holds the lock.
func (s *Ops) commit(ctx context.Context, more *trust.Ledger) error {
	id := s.keeper.State()
	l := id.Ledger.Merge(more)
	for m := range l.Machines() {
		if _, o := s.Store.State().Object(nil, kindOf(m), m.ID()); o != nil {
			continue
		}
		if err := put(ctx, s, kindOf(m), m.ID(), m); err != nil {
			return err
		}
	}
	// Foreign records go before the ledger is written, because that makes the other servers read the records.
	_, ours := s.storedLedger(nil)
	for _, o := range s.records(nil) {
		m := l.Machine(o.Name)
		if m == nil && !ours || m != nil && o.Kind == trust.KindMachines && !m.Revoked.IsZero() {
			if err := s.write(ctx, o.Kind, o.Name, nil); err != nil {
				return err
			}
		}
	}
	stored := trust.Stored{Site: id.Self.Site, Ledger: *l}
	stored.Ledger.Servers, stored.Ledger.Clients = nil, nil
	if err := put(ctx, s, trust.KindLedger, trust.KindLedger, &stored); err != nil {
		return err
	}
	s.keeper.Merge(more)
	return nil
}

// put stores a value, unless the object has it already.
func put[V trust.Machine | trust.Stored | trust.Invitation](ctx context.Context, s *Ops, kind, name string, v *V) error {
	value, err := json.Marshal(v)
	if _, old := s.Store.State().Object(nil, kind, name); err != nil || old != nil && bytes.Equal(old.Value, value) {
		return err
	}
	return s.write(ctx, kind, name, value)
}

// write stores an object, or deletes it if value is nil.
func (s *Ops) write(ctx context.Context, kind, name string, value []byte) error {
	c := &fsm.ChangeObject{Object: generic.Object{Kind: kind, Level: capability.Continuity, Name: name, Value: value}}
	return s.Write(ctx, func(ctx context.Context) (uint64, error) {
		_, err := s.Store.ChangeObject(ctx, c)
		return 0, err
	})
}
