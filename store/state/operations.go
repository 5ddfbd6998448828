package state

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
)

// Operations executes the operations of a client's transaction.
type Operations struct{ *Txn }

// Apply executes ops in order. If any fail, the error wraps a kv.TxnError that lists every failure,
// and the caller must abort the transaction.
func (t Operations) Apply(ops []kv.Op) ([]kv.Result, error) {
	var failed kv.TxnError
	var results []kv.Result
	for i := range ops {
		if bad := kv.ValidateOps(ops[i : i+1]); len(bad) > 0 {
			failed = append(failed, kv.OpError{OpIndex: i, What: bad[0].What})
			continue
		}
		got, err := t.apply(&ops[i])
		if err != nil {
			failed = append(failed, kv.OpError{OpIndex: i, What: err.Error()})
			continue
		}
		results = append(results, got...)
	}
	if len(failed) > 0 {
		return nil, fault.With(fault.Conflict, failed)
	}
	return results, nil
}

// Try performs a dry run of ops and returns the errors they would cause. Operations already listed in
// refused are skipped, and their errors are merged into the result.
func (r Keys) Try(ops []kv.Op, refused kv.TxnError) kv.TxnError {
	ops = slices.Clone(ops)
	for _, f := range refused {
		ops[f.OpIndex] = kv.Op{}
	}
	for i := range ops {
		if isTreeRead(&ops[i]) { // it cannot fail, and its results may be many
			ops[i] = kv.Op{}
		}
	}
	tx := r.s.Fork().Begin(r.s.Index() + 1)
	defer tx.Abort()
	_, err := Operations{tx}.Apply(ops)
	failed, _ := errors.AsType[kv.TxnError](err)
	return slices.SortedFunc(slices.Values(slices.Concat(refused, failed)), func(a, b kv.OpError) int { return a.OpIndex - b.OpIndex })
}

func isTreeRead(op *kv.Op) bool {
	return op.KV != nil && op.KV.Verb == kv.GetTree && len(kv.ValidateOps([]kv.Op{*op})) == 0
}

// ReadBy performs a dry run of ops, and yields the keys in their results without collecting them. It passes over operations that fail.
func (r Keys) ReadBy(ops []kv.Op) iter.Seq[*kv.Entry] {
	return func(yield func(*kv.Entry) bool) {
		tx := r.s.Fork().Begin(r.s.Index() + 1)
		defer tx.Abort()
		for i := range ops {
			if isTreeRead(&ops[i]) {
				for e := range withPrefix[*kv.Entry](tx.reader(tableKeys), tableKeys, primary, ops[i].KV.Key) {
					if !yield(e) {
						return
					}
				}
				continue
			}
			results, _ := Operations{tx}.Apply(ops[i : i+1]) // the real run reports the error
			if len(results) > 0 && results[0].KV != nil && !yield(results[0].KV) {
				return
			}
		}
	}
}

// Read executes a read-only transaction against the current state.
func (r Keys) Read(ops []kv.Op) ([]kv.Result, error) {
	tx := r.s.read(nil)
	return Operations{&Txn{s: r.s, indexWriter: indexWriter{records: records{tx: tx, base: tx}}}}.Apply(ops)
}

func (t Operations) apply(op *kv.Op) ([]kv.Result, error) {
	switch {
	case op.KV != nil:
		return t.key(op.KV)
	case op.Node != nil:
		n, err := t.node(op.Node)
		return optionalResult(kv.Result{Node: n}, n != nil), err
	case op.Service != nil:
		s, err := t.service(op.Service)
		return optionalResult(kv.Result{Service: s}, s != nil), err
	case op.Check != nil:
		c, err := t.check(op.Check)
		return optionalResult(kv.Result{Check: c}, c != nil), err
	default:
		return nil, nil
	}
}

func optionalResult(r kv.Result, there bool) []kv.Result {
	if !there {
		return nil
	}
	return []kv.Result{r}
}

func (t Operations) key(op *kv.KeyOp) ([]kv.Result, error) {
	if op.Verb.Changes() {
		e, err := t.change(op)
		if e == nil || err != nil {
			return nil, err
		}
		return []kv.Result{{KV: e.Bare()}}, nil
	}
	w := KeyWriter(t)
	if op.Verb == kv.GetTree {
		var out []kv.Result
		for _, e := range w.tree(op.Key) {
			out = append(out, kv.Result{KV: e})
		}
		return out, nil
	}
	e, ok := w.entry(op.Key)
	switch {
	case op.Verb == kv.CheckNotExists && ok:
		return nil, fmt.Errorf("key %q exists", op.Key)
	case op.Verb == kv.CheckNotExists:
		return nil, nil
	case op.Verb == kv.GetOrEmpty && !ok:
		return []kv.Result{{KV: &kv.Entry{Key: op.Key}}}, nil
	case !ok:
		return nil, fmt.Errorf("key %q doesn't exist", op.Key)
	case op.Verb == kv.CheckIndex && e.ModifyIndex != op.Index:
		return nil, fmt.Errorf("failed index check for key %q, current modify index %d != %d", op.Key, e.ModifyIndex, op.Index)
	case op.Verb == kv.CheckSession && e.Session != op.Session:
		return nil, fmt.Errorf("failed session check for key %q, current session %q != %q", op.Key, e.Session, op.Session)
	case op.Verb == kv.CheckIndex, op.Verb == kv.CheckSession:
		e = e.Bare()
	}
	return []kv.Result{{KV: e}}, nil
}

// change executes an operation that changes keys. The entry is nil after a deletion.
func (t Operations) change(op *kv.KeyOp) (e *kv.Entry, err error) {
	w, ok := KeyWriter(t), true
	why := "index is stale"
	switch op.Verb {
	case kv.Set:
		return w.Set(op), nil
	case kv.CAS:
		e, ok = w.CAS(op)
	case kv.Lock:
		why = "lock is already held"
		if w.Delayed(op.Key) {
			why = "lock delay is in force"
		}
		e, ok, err = w.Lock(op)
	case kv.Unlock:
		why = "lock isn't held, or is held by another session"
		e, ok, err = w.Unlock(op)
	case kv.Delete:
		w.Delete(op.Key)
	case kv.DeleteTree:
		w.DeleteTree(op.Key)
	case kv.DeleteCAS:
		ok = w.DeleteCAS(op.Key, op.Index)
	}
	if err == nil && !ok {
		err = fmt.Errorf("failed to %s key %q, %s", verbName(op.Verb), op.Key, why)
	}
	return e, err
}

// verbName returns the word used for v in error messages.
func verbName(v kv.Verb) string {
	switch v {
	case kv.Lock, kv.Unlock:
		return string(v)
	case kv.DeleteCAS:
		return "delete"
	}
	return "set"
}

// casFailed reports whether v is a CAS verb whose index check fails. The current index, have, is 0 if
// the object does not exist.
func casFailed(v kv.Verb, have, want uint64) bool {
	return have != want && (v == kv.CAS || (v == kv.DeleteCAS && have != 0))
}

func (t Operations) node(op *kv.NodeOp) (*catalog.Node, error) {
	name := op.Node.Name
	old, ok := get[*catalog.Node](t, tableNodes, nodeKey(name))
	if name == "" && op.Node.ID != "" {
		if old, ok = first[*catalog.Node](t.reader(tableNodes), tableNodes, byUUID, uuidKey(op.Node.ID)); ok {
			name = old.Name
		}
	}
	var have uint64
	if ok {
		have = old.ModifyIndex
	}
	switch {
	case op.Verb == kv.Get && !ok:
		return nil, fmt.Errorf("node %q doesn't exist", name)
	case op.Verb == kv.Get:
		return old, nil
	case casFailed(op.Verb, have, op.Node.ModifyIndex):
		return nil, fmt.Errorf("failed to %s node %q, index is stale", verbName(op.Verb), name)
	case op.Verb == kv.Delete, op.Verb == kv.DeleteCAS:
		t.DeleteNode(name)
		return nil, nil
	}
	reg := catalog.Registration{Node: &op.Node}
	if err := reg.Validate(); err != nil {
		return nil, err
	}
	return t.ensureNode(&op.Node, false, false)
}

func (t Operations) service(op *kv.ServiceOp) (*catalog.Service, error) {
	in := op.Service
	if in.ID == "" {
		in.ID = in.Name
	}
	row, ok := get[*serviceRow](t, tableServices, serviceKey(op.Node, in.ID))
	var have uint64
	if ok {
		have = row.Service.ModifyIndex
	}
	switch {
	case op.Verb == kv.Get && !ok:
		return nil, fmt.Errorf("service %q on node %q doesn't exist", in.ID, op.Node)
	case op.Verb == kv.Get:
		return row.Service, nil
	case casFailed(op.Verb, have, in.ModifyIndex):
		return nil, fmt.Errorf("failed to %s service %q on node %q, index is stale", verbName(op.Verb), in.ID, op.Node)
	case op.Verb == kv.Delete, op.Verb == kv.DeleteCAS:
		t.DeleteService(op.Node, in.ID)
		return nil, nil
	}
	node, there := get[*catalog.Node](t, tableNodes, nodeKey(op.Node))
	if !there {
		return nil, fmt.Errorf("missing node registration")
	}
	reg := catalog.Registration{Node: &catalog.Node{Name: node.Name}, SkipNodeUpdate: true, Service: &in}
	if err := reg.Validate(); err != nil {
		return nil, err
	}
	t.ensureService(node, &in)
	row, _ = get[*serviceRow](t, tableServices, serviceKey(op.Node, in.ID))
	return row.Service, nil
}

func (t Operations) check(op *kv.CheckOp) (*catalog.Check, error) {
	in := op.Check
	if in.CheckID == "" {
		in.CheckID = in.Name
	}
	old, ok := get[*catalog.Check](t, tableChecks, checkKey(in.Node, in.CheckID))
	var have uint64
	if ok {
		have = old.ModifyIndex
	}
	switch {
	case op.Verb == kv.Get && !ok:
		return nil, fmt.Errorf("check %q on node %q doesn't exist", in.CheckID, in.Node)
	case op.Verb == kv.Get:
		return old, nil
	case casFailed(op.Verb, have, in.ModifyIndex):
		return nil, fmt.Errorf("failed to %s check %q on node %q, index is stale", verbName(op.Verb), in.CheckID, in.Node)
	case op.Verb == kv.Delete, op.Verb == kv.DeleteCAS:
		t.DeleteCheck(in.Node, in.CheckID)
		return nil, nil
	}
	node, there := get[*catalog.Node](t, tableNodes, nodeKey(in.Node))
	if !there {
		return nil, fmt.Errorf("missing node registration")
	}
	reg := catalog.Registration{Node: &catalog.Node{Name: node.Name}, SkipNodeUpdate: true, Checks: []*catalog.Check{&in}}
	if err := reg.Validate(); err != nil {
		return nil, err
	}
	if err := t.ensureCheck(node, &in, false); err != nil {
		return nil, err
	}
	c, _ := get[*catalog.Check](t, tableChecks, checkKey(in.Node, in.CheckID))
	return c, nil
}
