package catalog

import (
	"slices"
	"strings"

	"github.com/hashicorp/go-uuid"

	"consul.internal/internal/fault"
)

// Registration creates or updates a node and, optionally, a service and checks on that node.
type Registration struct {
	Node *Node
	// SkipNodeUpdate leaves an existing node unchanged.
	SkipNodeUpdate bool
	Service        *Service // optional
	Checks         []*Check
	// Grace lists the IDs of Checks that are critical only because their result is unknown: the node is unresponsive, or the check
	// has not run yet. These checks do not invalidate sessions.
	Grace []string `cbor:",omitempty" json:"-" level:"4"`
	// If, unless it is nil, makes the registration fail with fault.Conflict when the condition does not hold.
	If *NodeCondition `cbor:",omitempty" json:"-" level:"10"`
	// Move applies if Node has a new name for a known ID. The services and checks of the former name then move to the new name.
	// Without Move, they are deleted. Sessions end in both cases.
	Move bool `cbor:",omitempty" json:"-" level:"10"`
}

// NodeCondition is what a writer has read about a node ID. It keeps a write from acting on a node that was renamed, replaced or
// removed after that read.
type NodeCondition struct {
	ID   string `cbor:",omitempty" level:"10"` // empty for a node without an ID
	Name string `cbor:",omitempty" level:"10"` // the node that has ID; empty if no node has it
}

// Unchanged returns the condition that the catalog still has n's ID under n's name.
func (n *Node) Unchanged() *NodeCondition { return &NodeCondition{ID: n.ID, Name: n.Name} }

// Deregistration removes a service and its checks if ServiceID is set, a single check if only
// CheckID is set, and the whole node otherwise.
type Deregistration struct {
	Node      string
	ServiceID string
	CheckID   string
	// If is as in Registration.
	If *NodeCondition `cbor:",omitempty" json:"-" level:"10"`
}

// Validate performs the checks that do not need the catalog state, so that callers can reject an
// invalid request before it is written to the raft log.
func (r *Registration) Validate() error {
	if r.Node == nil || r.Node.Name == "" {
		return fault.Newf(fault.Invalid, "Must provide node")
	}
	if r.Node.Address == "" && !r.SkipNodeUpdate {
		return fault.Newf(fault.Invalid, "Must provide address if SkipNodeUpdate is not set")
	}
	if r.Node.ID != "" {
		if _, err := uuid.ParseUUID(r.Node.ID); err != nil {
			return fault.Newf(fault.Invalid, "Bad node ID: %w", err)
		}
	}
	if HasNUL(r.Node.Name) {
		return fault.Newf(fault.Invalid, "node name %q contains a NUL byte: remove it", r.Node.Name)
	}
	if s := r.Service; s != nil {
		if s.Name == "" {
			return fault.Newf(fault.Invalid, "Must provide service name (Service.Service) when service ID is provided")
		}
		if s.Port < 0 || s.Port > 65535 {
			return fault.Newf(fault.Invalid, "Invalid port %d of service %q: must be 0 to 65535", s.Port, s.Name)
		}
		if err := s.Ports.Validate(s.Port); err != nil {
			return fault.Newf(fault.Invalid, "Invalid ports of service %q: %w", s.Name, err)
		}
		if HasNUL(s.Name, s.ID, s.Proxy.DestinationServiceName) {
			return fault.Newf(fault.Invalid, "the name or ID of service %q contains a NUL byte: remove it", s.Name)
		}
	}
	for _, c := range r.Checks {
		if err := r.validateCheck(c); err != nil {
			return err
		}
	}
	return nil
}

func (r *Registration) validateCheck(c *Check) error {
	switch {
	case c == nil || (c.CheckID == "" && c.Name == ""):
		return fault.Newf(fault.Invalid, "Must provide a CheckID or a Name for each check")
	case c.Node != "" && !EqualFold(c.Node, r.Node.Name):
		return fault.Newf(fault.Invalid,
			"check %q is for node %q, but the registration is for node %q: correct the check's Node, or leave it out",
			c.CheckID, c.Node, r.Node.Name)
	case c.Status != "" && !c.Status.Valid():
		return fault.Newf(fault.Invalid, "check %q has the unknown status %q: use passing, warning or critical", c.CheckID, c.Status)
	case HasNUL(c.CheckID, c.Name, c.ServiceID):
		return fault.Newf(fault.Invalid, "the name or ID of check %q contains a NUL byte: remove it", c.CheckID)
	}
	return nil
}

// Validate returns an error if d does not name a node. It does not consult the catalog state.
func (d *Deregistration) Validate() error {
	if d.Node == "" {
		return fault.Newf(fault.Invalid, "Must provide node")
	}
	return nil
}

// HasNUL reports whether any of names contains a NUL byte, the name terminator in index keys.
func HasNUL(names ...string) bool {
	return slices.ContainsFunc(names, func(s string) bool { return strings.IndexByte(s, 0) >= 0 })
}
