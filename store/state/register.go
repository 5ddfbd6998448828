package state

import (
	"consul.internal/model/catalog"
)

// EnsureRegistration applies a registration. Unchanged records keep their index. After an error
// the caller must abort.
func (t *Txn) EnsureRegistration(r *catalog.Registration) error {
	if err := r.Validate(); err != nil {
		return err
	}
	if err := t.checkNode(r.If); err != nil {
		return err
	}
	node, err := t.ensureNode(r.Node, r.SkipNodeUpdate, r.Move)
	if err != nil {
		return err
	}
	if r.Service != nil {
		t.ensureService(node, r.Service)
	}
	grace := make(map[string]bool, len(r.Grace))
	for _, id := range r.Grace {
		grace[id] = true
	}
	for _, c := range r.Checks {
		if err := t.ensureCheck(node, c, grace[c.CheckID]); err != nil {
			return err
		}
	}
	return nil
}

// Deregister removes the service, check or node that d names. A missing target is not an error.
func (t *Txn) Deregister(d *catalog.Deregistration) error {
	if err := d.Validate(); err != nil {
		return err
	}
	if err := t.checkNode(d.If); err != nil {
		return err
	}
	switch {
	case d.ServiceID != "":
		t.DeleteService(d.Node, d.ServiceID)
	case d.CheckID != "":
		t.DeleteCheck(d.Node, d.CheckID)
	default:
		t.DeleteNode(d.Node)
	}
	return nil
}
