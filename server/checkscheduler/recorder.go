package checkscheduler

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/extcheck"
	"consul.internal/model/kv"
	"consul.internal/store"
)

const (
	// writers is how many verdicts are written concurrently, so that raft can batch them.
	writers = 128
	// outputEvery is how often an output is written while the status stays, because some outputs differ with each run.
	outputEvery = 5 * time.Minute
	// leastCritical is the least time for which a check must be critical before its service is deregistered.
	leastCritical = time.Minute
)

// record is what the recorder remembers of a check.
type record struct {
	written  time.Time // the last write
	notRun   bool      // that write said why the check is not run
	critical time.Time // since when the verdicts are critical; zero if they are not
}

// recorder writes verdicts into the catalog.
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

// operations returns the transaction that records a verdict, or nil if there is nothing to write. It fails if the check changes
// meanwhile, so that no verdict revives a deleted check or a former definition.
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

// stored returns the check that a verdict is for. It reports false if the catalog no longer asks for the verdict's task.
func (r *recorder) stored(key extcheck.Key, v verdict) (*catalog.Check, bool) {
	state := r.store.State()
	node, ok := state.Node(key.Node)
	if !ok || !extcheck.IsNode(node) {
		return nil, false
	}
	c, exists := state.Inventory(nil).Check(key.Node, key.CheckID)
	var task extcheck.Task
	switch {
	case v.task.Ping != "" && (exists || v.Status != ""): // a probe that is not run must not make its node critical
		task, ok = extcheck.ProbeOf(node)
		c = cmp.Or(c, extcheck.NewProbe(node.Name))
	case exists:
		task, ok = extcheck.TaskOf(c)
	default:
		return nil, false
	}
	return c, ok && reflect.DeepEqual(task, v.task)
}

// write applies a transaction. After a failure, the next run of the check writes its verdict.
func (r *recorder) write(ctx context.Context, key extcheck.Key, ops []kv.Op) {
	_, err := r.store.Transact(ctx, ops)
	switch {
	case err == nil && len(ops) > 1:
		r.log.Info("deregistered an external service, because its check has been critical for deregister_critical_service_after",
			zap.String("node", key.Node), zap.String("check", key.CheckID))
	case err != nil && ctx.Err() == nil && !errors.Is(err, fault.Conflict):
		r.log.Debug("could not write the result of an external check; the next run does", zap.Stringer("check", key), zap.Error(err))
	}
}
