package authz

import (
	"cmp"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/kv"
	"consul.internal/store/state"
)

// ChangeAuthorizer authorizes writes, consulting State for the objects they would affect.
type ChangeAuthorizer struct {
	*Filter
	State *state.State
	// KeyListPolicy requires the "list" permission for listing keys.
	KeyListPolicy bool
}

// CanonicalNode returns a node's name as the catalog spells it. Rules are checked against that
// spelling, so they cannot be evaded by changing case.
func CanonicalNode(now *state.State, node string) string {
	if n, there := now.Node(node); there && catalog.EqualFold(n.Name, node) {
		return n.Name
	}
	return node
}

// Register returns an error if a registration is not permitted. Registering a service on a node
// that stays unchanged needs no permission for the node.
func (v ChangeAuthorizer) Register(reg *catalog.Registration) error {
	for _, node := range v.changedNodes(reg.Node, reg.SkipNodeUpdate) {
		if err := v.Need(acl.Node, node, acl.Write); err != nil {
			return err
		}
	}
	if svc := reg.Service; svc != nil {
		if err := v.needService(reg.Node.Name, svc); err != nil {
			return err
		}
	}
	for _, c := range reg.Checks {
		if err := v.needCheck(reg.Node.Name, c, reg.Service); err != nil {
			return err
		}
	}
	return nil
}

// changedNodes returns the names of the nodes that a registration affects: the node it creates or
// updates, and any node whose ID it takes over.
func (v ChangeAuthorizer) changedNodes(n *catalog.Node, skipUpdate bool) []string {
	now := v.State
	old, there := now.Node(n.Name)
	if there && !catalog.EqualFold(old.Name, n.Name) {
		there = false // the lookup matched a node ID, not a name
	}
	switch {
	case !there:
		names := []string{n.Name}
		if other, taken := now.Node(n.ID); n.ID != "" && taken {
			names = append(names, other.Name)
		}
		return names
	case skipUpdate:
		return nil
	case n.ID != "" && !strings.EqualFold(old.ID, n.ID):
		names := []string{old.Name, n.Name}
		if other, taken := now.Node(n.ID); taken {
			names = append(names, other.Name)
		}
		return names
	}
	same := *n
	same.ID = old.ID
	if old.SameContent(&same) {
		return nil
	}
	return []string{old.Name, n.Name}
}

// needService requires write access to svc and to any existing service with the same ID.
func (v ChangeAuthorizer) needService(node string, svc *catalog.Service) error {
	if err := v.Need(acl.Service, svc.Name, acl.Write); err != nil {
		return err
	}
	if to := svc.Proxy.DestinationServiceName; to != "" { // a proxy receives its destination's traffic
		if err := v.Need(acl.Service, to, acl.Write); err != nil {
			return err
		}
	}
	id := svc.ID
	if id == "" {
		id = svc.Name
	}
	if old, there := v.State.Inventory(nil).Service(node, id); there {
		return v.Need(acl.Service, old.Name, acl.Write)
	}
	return nil
}

// needCheck requires write access to the check's service, or to the node for a node-level check.
// The last argument is the service registered together with the check, if any.
// It also refuses a check that was read without its secrets.
func (v ChangeAuthorizer) needCheck(node string, c *catalog.Check, with *catalog.Service) error {
	if c.Definition.HasPlaceholder() {
		return fault.Newf(fault.Invalid, "the definition of check %q contains the placeholder for a hidden secret: "+
			"give the secret itself, or read the check with a token that may write it", checkID(c))
	}
	ofNewService := with != nil && catalog.EqualFold(cmp.Or(with.ID, with.Name), c.ServiceID)
	if c.ServiceID != "" && ofNewService {
		if err := v.Need(acl.Service, with.Name, acl.Write); err != nil {
			return err
		}
	} else if err := v.needOwner(node, c.ServiceID); err != nil {
		return err
	}
	id := c.CheckID
	if id == "" {
		id = c.Name
	}
	if old, there := v.State.Inventory(nil).Check(node, id); there && !catalog.EqualFold(old.ServiceID, c.ServiceID) {
		return v.needOwner(node, old.ServiceID)
	}
	return nil
}

// needOwner requires write access to the given service on node, or to the node itself if there is
// no such service.
func (v ChangeAuthorizer) needOwner(node, serviceID string) error {
	if serviceID != "" {
		if svc, there := v.State.Inventory(nil).Service(node, serviceID); there {
			return v.Need(acl.Service, svc.Name, acl.Write)
		}
	}
	return v.Need(acl.Node, CanonicalNode(v.State, node), acl.Write)
}

// Deregister returns an error if a deregistration is not permitted. The node:write permission
// allows removing anything on the node, because its agent may have lost the token that registered
// a service.
func (v ChangeAuthorizer) Deregister(d *catalog.Deregistration) error {
	// Consult the default policy last, so that an ACL dry run reports only requests that default_policy "deny" would refuse.
	node := CanonicalNode(v.State, d.Node)
	if v.WithDefault(false).Allowed(acl.Node, node, acl.Write) {
		return nil
	}
	id := d.ServiceID
	if id == "" && d.CheckID != "" {
		if c, there := v.State.Inventory(nil).Check(d.Node, d.CheckID); there {
			id = c.ServiceID
		}
	}
	if err := v.needOwner(d.Node, id); err != nil && !v.Allowed(acl.Node, node, acl.Write) {
		return err
	}
	return nil
}

// Key returns an error if an operation on a key or a tree of keys is not permitted.
func (v ChangeAuthorizer) Key(op *kv.KeyOp) error {
	switch op.Verb {
	case kv.DeleteTree:
		if v.Under(acl.Key, op.Key, acl.Write) {
			return nil
		}
		return acl.ErrMissingPermission("%s", acl.Refusal(v.Accessor, acl.Key, op.Key, acl.Write))
	case kv.GetTree:
		return v.List(op.Key)
	}
	want := acl.Read
	if op.Verb.Changes() {
		want = acl.Write
	}
	return v.Need(acl.Key, op.Key, want)
}

// List returns an error if the keys with a prefix may not be listed.
func (v ChangeAuthorizer) List(prefix string) error {
	if !v.KeyListPolicy {
		return nil // unreadable keys are filtered from the result instead
	}
	return v.Need(acl.Key, prefix, acl.List)
}

// Ops returns a transaction's permitted operations and an error for each denied write. Denied reads are dropped silently, like
// unreadable items in other results. They yield errors only if the whole transaction consists of denied reads.
func (v ChangeAuthorizer) Ops(ops []kv.Op) (permitted []kv.Op, failed kv.TxnError) {
	// Services that earlier operations register are not in the catalog yet.
	fresh := map[[2]string]*catalog.Service{}
	permitted = slices.Clone(ops)
	var hidden kv.TxnError
	for i := range ops {
		err := v.needOp(&ops[i], fresh)
		switch {
		case err == nil:
		case ops[i].Reads():
			hidden = append(hidden, kv.OpError{OpIndex: i, What: err.Error()})
			permitted[i] = kv.Op{}
		default:
			failed = append(failed, kv.OpError{OpIndex: i, What: err.Error()})
		}
	}
	if len(hidden) == len(ops) {
		return permitted, hidden
	}
	v.Removed = v.Removed || len(hidden) > 0
	return permitted, failed
}

func (v ChangeAuthorizer) needOp(op *kv.Op, fresh map[[2]string]*catalog.Service) error {
	switch {
	case op.KV != nil:
		return v.Key(op.KV)
	case op.Node != nil:
		return v.needNodeOp(op.Node)
	case op.Service != nil:
		o := op.Service
		switch {
		case !o.Verb.Changes():
			name := o.Service.Name
			if old, there := v.State.Inventory(nil).Service(o.Node, serviceID(&o.Service)); there {
				name = old.Name
			}
			if err := v.Need(acl.Service, name, acl.Read); err != nil {
				return err
			}
			return v.Need(acl.Node, CanonicalNode(v.State, o.Node), acl.Read)
		case deletes(o.Verb):
			return v.Deregister(&catalog.Deregistration{Node: o.Node, ServiceID: serviceID(&o.Service)})
		}
		fresh[[2]string{catalog.Fold(o.Node), catalog.Fold(serviceID(&o.Service))}] = &o.Service
		return v.needService(o.Node, &o.Service)
	case op.Check != nil:
		o := op.Check
		switch {
		case !o.Verb.Changes():
			if old, there := v.State.Inventory(nil).Check(o.Check.Node, checkID(&o.Check)); there && old.ServiceName != "" {
				if err := v.Need(acl.Service, old.ServiceName, acl.Read); err != nil {
					return err
				}
			}
			return v.Need(acl.Node, CanonicalNode(v.State, o.Check.Node), acl.Read)
		case deletes(o.Verb):
			return v.Deregister(&catalog.Deregistration{Node: o.Check.Node, CheckID: checkID(&o.Check)})
		}
		return v.needCheck(o.Check.Node, &o.Check, fresh[[2]string{catalog.Fold(o.Check.Node), catalog.Fold(o.Check.ServiceID)}])
	}
	return nil
}

// needNodeOp requires access to every node that o refers to, whether by ID or by name.
func (v ChangeAuthorizer) needNodeOp(o *kv.NodeOp) error {
	want := acl.Read
	if o.Verb.Changes() {
		want = acl.Write
	}
	for _, named := range []string{o.Node.ID, o.Node.Name} {
		if named == "" {
			continue
		}
		if old, there := v.State.Node(named); there {
			if err := v.Need(acl.Node, old.Name, want); err != nil {
				return err
			}
		}
	}
	if o.Node.Name == "" && want == acl.Read {
		return nil
	}
	return v.Need(acl.Node, CanonicalNode(v.State, o.Node.Name), want)
}

func deletes(v kv.Verb) bool { return v == kv.Delete || v == kv.DeleteCAS }

func serviceID(s *catalog.Service) string {
	if s.ID == "" {
		return s.Name
	}
	return s.ID
}

func checkID(c *catalog.Check) string {
	if c.CheckID == "" {
		return c.Name
	}
	return c.CheckID
}
