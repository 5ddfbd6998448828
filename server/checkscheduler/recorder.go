package checkscheduler

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/checks"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/extcheck"
	"consul.internal/model/kv"
	"consul.internal/store"
)

const (
	// writers is how many check results are written concurrently, so that raft can batch them.
	writers = 128
	// outputEvery limits how often a check's output is written while its status is unchanged. Some outputs differ on every run.
	outputEvery = 5 * time.Minute
	// leastCritical is the least time for which a check must be critical before its service is deregistered.
	leastCritical = time.Minute
)

// record is what the recorder remembers of a check.
type record struct {
	written  time.Time // time of the last write
	notRun   bool      // the last result was a reason why the check could not run
	critical time.Time // when the check turned critical; zero if it is not critical
}

// recorder writes the outcomes of check runs (verdicts) to the catalog.
type recorder struct {
	store *store.Store
	log   *zap.Logger
}

func (r *recorder) run(ctx context.Context, s *Schedule) {
	slots := make(chan struct{}, writers)
	for {
		select {
		case <-s.decided:
		case <-ctx.Done():
			return
		}
		s.mu.Lock()
		verdicts := s.verdicts
		s.verdicts = map[*entry]verdict{}
		s.mu.Unlock()
		var wg sync.WaitGroup
		for e, v := range verdicts {
			ops := r.operations(e.key, v, &e.record)
			if ops == nil {
				continue
			}
			slots <- struct{}{}
			wg.Go(func() {
				r.write(ctx, e.key, ops)
				<-slots
			})
		}
		wg.Wait()
	}
}

// operations returns the transaction that records a check's result, or nil if there is nothing to write. The transaction uses
// check-and-set, so that a late result cannot bring back a deleted check or an old definition.
func (r *recorder) operations(key extcheck.Key, v verdict, rec *record) []kv.Op {
	old, ok := r.stored(key, v)
	if !ok {
		return nil
	}
	now, notRun := time.Now(), v.Status == ""
	c := *old
	c.Status, c.Output = cmp.Or(v.Status, c.Status), v.Output
	if v.task.Ping != "" && !notRun {
		c.Type = extcheck.ProbeType
	}
	ops := []kv.Op{{Check: &kv.CheckOp{Verb: kv.CAS, Check: c}}}
	if v.Status != catalog.Critical {
		rec.critical = time.Time{}
	} else if rec.critical.IsZero() {
		rec.critical = now
	} else if after := time.Duration(c.Definition.DeregisterCriticalServiceAfter); after > 0 && c.ServiceID != "" &&
		now.Sub(rec.critical) >= max(after, leastCritical) {
		return append(ops, kv.Op{Service: &kv.ServiceOp{Verb: kv.Delete, Node: c.Node, Service: catalog.Service{ID: c.ServiceID}}})
	}
	news := old.Output == "" || notRun != rec.notRun || now.Sub(rec.written) >= outputEvery
	if c.Status == old.Status && c.Type == old.Type && (c.Output == old.Output || !news) {
		rec.notRun = notRun
		return nil
	}
	rec.written, rec.notRun = now, notRun
	return ops
}

// stored returns the catalog check that v belongs to. It returns false if the check was removed or redefined since it ran.
func (r *recorder) stored(key extcheck.Key, v verdict) (*catalog.Check, bool) {
	state := r.store.State()
	node, ok := state.Node(key.Node)
	if !ok || !extcheck.IsNode(node) {
		return nil, false
	}
	c, exists := state.Inventory(nil).Check(key.Node, key.CheckID)
	var task extcheck.Task
	switch {
	case v.task.Ping != "" && (exists || v.Status != ""):
		// A new ping check starts as critical, so create it only if the ping actually ran.
		task, ok = extcheck.ProbeOf(node)
		c = cmp.Or(c, extcheck.NewProbe(node.Name))
	case exists:
		task, ok = extcheck.TaskOf(c)
	default:
		return nil, false
	}
	return c, ok && reflect.DeepEqual(task, v.task)
}

// write applies a transaction. It does not retry, because the check's next run writes a new result.
func (r *recorder) write(ctx context.Context, key extcheck.Key, ops []kv.Op) {
	before, existed := r.store.State().Inventory(nil).Check(key.Node, key.CheckID)
	_, err := r.store.Transact(ctx, ops)
	if c := &ops[0].Check.Check; err == nil && (!existed || before.Status != c.Status) {
		checks.LogStatus(r.log.With(zap.String("node", key.Node)), c.CheckID, c.ServiceID, c.Status)
	}
	switch {
	case err == nil && len(ops) > 1:
		r.log.Info("deregistered an external service, because its check has been critical for deregister_critical_service_after",
			zap.String("node", key.Node), zap.String("check", key.CheckID))
	case err != nil && ctx.Err() == nil && !errors.Is(err, fault.Conflict):
		r.log.Debug("could not write the result of an external check; the next run does", zap.Stringer("check", key), zap.Error(err))
	}
}
