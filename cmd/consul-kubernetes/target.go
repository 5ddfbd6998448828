package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/internal/reconcile"
	"consul.internal/internal/sleep"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
)

const (
	// checkPrefix is prepended to an instance's ID to form the ID of its check.
	checkPrefix = "ready:"
	// auditEvery is how often the cached instances are reread from the catalog, even if the node's index is unchanged.
	auditEvery = time.Minute
	// maxBatch is the maximum size of a transaction in bytes. It is half of an agent's default limit.
	maxBatch = 256 << 10
)

type change = reconcile.Change[string, instance]

// target is the reconcile.Target for the catalog node that represents the cluster. It caches the node's instances, because reading
// 10,000 instances for each event would be too slow.
type target struct {
	*config
	clusterID string
	heart     *heartbeat
	log       *zap.Logger
	hidden    atomic.Bool // ACLs filtered some instances out of the last read

	mu sync.Mutex
	content
	index   uint64          // the node's index when content was last known to be current
	written map[string]bool // written holds the IDs that were written while target.audit was reading. Setting it to nil discards that read.
}

// content is what is registered on the node.
type content struct {
	owned   map[string]instance // this program's instances; nil if they must be read again
	foreign map[string]bool     // case-folded IDs of services registered by other programs
}

// Owned returns the instances that this program has registered. It rereads them if the node's index has changed.
func (t *target) Owned(ctx context.Context) (map[string]instance, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	index, err := t.ensureNode(ctx)
	if err != nil {
		return nil, err
	}
	if t.owned == nil || index != t.index {
		t.index, t.written = index, nil
		t.content, err = t.read(ctx)
	}
	return t.owned, err
}

// audit periodically rereads the node's instances until ctx is done. It catches changes that the node's index does not reveal: a
// modified check, or another program's write during Apply. It reads without the lock, so events are not delayed.
func (t *target) audit(ctx context.Context) {
	for sleep.For(ctx, auditEvery) {
		t.mu.Lock()
		t.written = map[string]bool{}
		t.mu.Unlock()
		found, err := t.read(ctx) // the reconciliation loop reports an unresponsive agent
		t.mu.Lock()
		if err == nil && t.owned != nil && t.written != nil {
			for id := range t.written {
				delete(found.owned, id)
				if i, ok := t.owned[id]; ok {
					found.owned[id] = i
				}
			}
			t.content = found
		}
		t.written = nil
		t.mu.Unlock()
	}
}

// read fetches the node's instances with a consistent read. A stale read could miss instances that must be removed, or cause
// repeated writes.
func (t *target) read(ctx context.Context) (content, error) {
	var node struct{ Services []*catalog.Service }
	meta, err := t.consul.do(ctx, http.MethodGet, "/v1/catalog/node-services/"+t.node+"?consistent", nil, &node)
	if err != nil {
		return content{}, err
	}
	if was := t.hidden.Swap(meta.Filtered); meta.Filtered && !was {
		t.log.Warn("the token cannot read some instances of the node, so they stay as they are; give it service:write for them",
			zap.String("node", t.node))
	}
	var checks []struct {
		CheckID string
		Status  catalog.Status
	}
	if _, err := t.consul.do(ctx, http.MethodGet, "/v1/health/node/"+t.node+"?consistent", nil, &checks); err != nil {
		return content{}, err
	}
	status := make(map[string]catalog.Status, len(checks))
	for _, c := range checks {
		status[c.CheckID] = c.Status
	}
	found := content{make(map[string]instance, len(node.Services)), map[string]bool{}}
	for _, s := range node.Services {
		switch {
		case s == nil:
		case s.Meta[metaSource] == sourceKubernetes && s.Meta[metaService] != "":
			found.owned[s.ID] = instance{s, status[checkPrefix+s.ID]}
		default:
			found.foreign[catalog.Fold(s.ID)] = true
		}
	}
	return found, nil
}

func (t *target) Apply(ctx context.Context, changes []change) map[string]error {
	t.mu.Lock()
	defer t.mu.Unlock()
	w := writer{target: t, failed: map[string]error{}}
	changes = slices.DeleteFunc(slices.Clone(changes), func(c change) bool {
		if t.foreign[catalog.Fold(c.Key)] {
			w.failed[c.Key] = fmt.Errorf("somebody else has registered the ID %s on node %s: deregister it", c.Key, t.node)
		}
		return w.failed[c.Key] != nil
	})
	removals := slices.IndexFunc(changes, func(c change) bool { return c.Remove })
	if removals < 0 {
		removals = len(changes)
	}
	slices.SortFunc(changes[:removals], func(a, b change) int { return cmp.Compare(a.Key, b.Key) }) // groups them by service
	for batch := range slices.Chunk(changes, kv.MaxOps/2) {
		w.write(ctx, batch)
	}
	if w.broken == nil {
		_, t.index, w.broken = t.readNode(ctx)
	}
	if w.broken != nil {
		t.owned = nil
	}
	return w.failed
}

// writer holds the state of one Apply call.
type writer struct {
	*target
	failed map[string]error
	broken error // a request failed with an unknown outcome; no more requests are sent
}

// write applies batch in one transaction. If the transaction is refused, write retries it in smaller parts to isolate the offending
// services.
func (w *writer) write(ctx context.Context, batch []change) {
	err := w.broken
	if err == nil {
		err = w.send(ctx, batch)
	}
	refusals := []int{http.StatusBadRequest, http.StatusForbidden, http.StatusConflict}
	code := consulhttp.Status(err).Code
	tooLarge := errors.Is(err, errTooLarge) || code == http.StatusRequestEntityTooLarge
	first := batch[0]
	other := slices.IndexFunc(batch, func(c change) bool { return c.Value.origin() != first.Value.origin() || c.Remove != first.Remove })
	switch {
	case err == nil:
		for _, c := range batch {
			if w.written != nil {
				w.written[c.Key] = true
			}
			w.owned[c.Key] = c.Value
			if c.Remove {
				delete(w.owned, c.Key)
			}
		}
		return
	case tooLarge && len(batch) > 1:
		w.write(ctx, batch[:len(batch)/2])
		w.write(ctx, batch[len(batch)/2:])
		return
	case slices.Contains(refusals, code) && other > 0:
		w.write(ctx, batch[:other])
		w.write(ctx, batch[other:])
		return
	case slices.Contains(refusals, code), tooLarge:
		err = fmt.Errorf("the catalog refuses it: %s", firstRefusal(err))
	default:
		w.broken = err
	}
	for _, c := range batch {
		w.failed[c.Key] = err
	}
}

// firstRefusal returns the first error message in a transaction's response. It parses token by token, because the response may be
// truncated.
func firstRefusal(err error) string {
	answer := json.NewDecoder(strings.NewReader(consulhttp.Status(err).Text))
	for previous := json.Token(nil); ; {
		token, end := answer.Token()
		switch {
		case end != nil:
			return err.Error()
		case previous == "What":
			return fmt.Sprint(token)
		}
		previous = token
	}
}

var errTooLarge = fmt.Errorf("its tags and metadata take more than %d KiB", maxBatch>>10)

// send sends one transaction. An instance and its check change together, so an instance that is not ready is never in DNS.
func (t *target) send(ctx context.Context, batch []change) error {
	var ops []kv.Op
	for _, c := range batch {
		if c.Remove {
			ops = append(ops, kv.Op{Service: &kv.ServiceOp{Verb: kv.Delete, Node: t.node, Service: catalog.Service{ID: c.Key}}})
			continue
		}
		check := catalog.Check{
			Node: t.node, CheckID: checkPrefix + c.Key, Name: "Kubernetes readiness", ServiceID: c.Key, Status: c.Value.status,
		}
		ops = append(ops, kv.Op{Service: &kv.ServiceOp{Verb: kv.Set, Node: t.node, Service: *c.Value.Service}},
			kv.Op{Check: &kv.CheckOp{Verb: kv.Set, Check: check}})
	}
	body, err := json.Marshal(ops)
	if err != nil {
		return err
	}
	if len(body) > maxBatch {
		return errTooLarge
	}
	_, err = t.consul.do(ctx, http.MethodPut, "/v1/txn", body, nil)
	return err
}
