package acl

import (
	"fmt"

	"consul.internal/internal/hclconf"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
)

// Access is a level of access. Higher levels include the lower ones, except for Deny.
type Access uint8

// Access levels. None means that no rule applies.
const (
	None Access = iota
	Deny
	Read
	List // keys only: Read plus listing
	Write
)

var accessNames = [...]string{"", "deny", "read", "list", "write"}

// String returns the access level as it is spelled in rules.
func (a Access) String() string { return accessNames[min(int(a), len(accessNames)-1)] }

// Resource is a kind of resource that rules apply to.
type Resource uint8

// Resource kinds. From Agent onward, rules apply to individual names or prefixes.
const (
	ACL Resource = iota
	Keyring
	Mesh
	Operator
	Peering
	Agent
	Event
	Intention
	Key
	Node
	Query
	Service
	Session
	DNSZone
	resources // number of resources
)

var resourceNames = [resources]string{
	"acl", "keyring", "mesh", "operator", "peering",
	"agent", "event", "intention", "key", "node", "query", "service", "session", "dns_zone",
}

// String returns the resource as it is spelled in rules and error messages.
func (r Resource) String() string { return resourceNames[r] }

// keyword returns the block type of an exact or prefix rule, such as "key" or "key_prefix". dns_zone has no "_prefix" form, because
// its rules always cover the zones below.
func (r Resource) keyword(prefix bool) string {
	if prefix && r != DNSZone {
		return r.String() + "_prefix"
	}
	return r.String()
}

// named reports whether rules for r apply to individual names or prefixes.
func (r Resource) named() bool { return r >= Agent }

// fold normalizes name for comparison. Catalog and DNS names are case-insensitive, so the
// rules that match them are too.
func (r Resource) fold(name string) string {
	switch r {
	case Agent, Intention, Node, Query, Service, Session:
		return catalog.Fold(name)
	case DNSZone:
		return zoneKey(name)
	}
	return name
}

// Rules is the parsed form of one or more policies.
type Rules struct {
	global [resources]Access // for resources without names
	names  [resources]names  // for resources with names

	// Warnings are set by Parse for the parts of the text that have no effect.
	Warnings warning.List
}

// names holds the exact-match and prefix rules for one resource.
type names struct {
	exact, prefix map[string]Access
}

func (n *names) set(prefix bool, name string, a Access) {
	m := &n.exact
	if prefix {
		m = &n.prefix
	}
	if *m == nil {
		*m = map[string]Access{}
	}
	(*m)[name] = combine((*m)[name], a)
}

// combine merges the access levels of two rules for the same name. Deny takes precedence;
// otherwise the higher level wins.
func combine(a, b Access) Access {
	if a == Deny || b == Deny {
		return Deny
	}
	return max(a, b)
}

// Merge combines the rules of several policies.
func Merge(all ...*Rules) *Rules {
	sum := &Rules{}
	for _, r := range all {
		for i := range resources {
			sum.global[i] = combine(sum.global[i], r.global[i])
			for name, a := range r.names[i].exact {
				sum.names[i].set(false, name, a)
			}
			for name, a := range r.names[i].prefix {
				sum.names[i].set(true, name, a)
			}
		}
	}
	return sum
}

// folded returns a copy of r with all names normalized by Resource.fold.
func (r *Rules) folded() *Rules {
	out := &Rules{global: r.global}
	for i := range resources {
		for name, a := range r.names[i].exact {
			out.names[i].set(false, i.fold(name), a)
		}
		for name, a := range r.names[i].prefix {
			out.names[i].set(true, i.fold(name), a)
		}
	}
	return out
}

// rule is the policy block for a named resource. Sentinel is accepted but ignored, as in
// Consul's community edition.
type rule struct {
	Policy     string         `hcl:"policy"`
	Intentions string         `hcl:"intentions"`
	Sentinel   map[string]any `hcl:"sentinel"`
}

// document is the decoded text of a policy.
type document struct {
	ACL      string `hcl:"acl"`
	Keyring  string `hcl:"keyring"`
	Mesh     string `hcl:"mesh"`
	Operator string `hcl:"operator"`
	Peering  string `hcl:"peering"`

	Agent         map[string]rule `hcl:"agent"`
	AgentPrefix   map[string]rule `hcl:"agent_prefix"`
	Event         map[string]rule `hcl:"event"`
	EventPrefix   map[string]rule `hcl:"event_prefix"`
	Key           map[string]rule `hcl:"key"`
	KeyPrefix     map[string]rule `hcl:"key_prefix"`
	Node          map[string]rule `hcl:"node"`
	NodePrefix    map[string]rule `hcl:"node_prefix"`
	Query         map[string]rule `hcl:"query"`
	QueryPrefix   map[string]rule `hcl:"query_prefix"`
	Service       map[string]rule `hcl:"service"`
	ServicePrefix map[string]rule `hcl:"service_prefix"`
	Session       map[string]rule `hcl:"session"`
	SessionPrefix map[string]rule `hcl:"session_prefix"`
	DNSZone       map[string]rule `hcl:"dns_zone"`
}

// maxRules is the maximum size of a policy in bytes. It is small enough that policies can be
// parsed on every use.
const maxRules = 512 << 10

// Parse parses a policy in HCL or JSON.
func Parse(text string) (*Rules, error) {
	if len(text) > maxRules {
		return nil, fmt.Errorf("the ACL rules have %d bytes; the maximum is %d: divide them into several policies", len(text), maxRules)
	}
	if tree, err := hclconf.Parse("rules", []byte(text)); err == nil {
		if r, err := decodeRules(tree, hclconf.Options{}); err == nil {
			return r, nil
		}
	}
	return parseLenient(text)
}

// decodeRules decodes rules that use only the documented syntax.
func decodeRules(tree *hclconf.Node, opts hclconf.Options) (*Rules, error) {
	var d document
	if _, err := hclconf.Decode(tree, &d, opts); err != nil {
		return nil, err
	}
	r := &Rules{}
	for res, word := range map[Resource]string{ACL: d.ACL, Keyring: d.Keyring, Mesh: d.Mesh, Operator: d.Operator, Peering: d.Peering} {
		if word == "" {
			continue
		}
		if r.global[res] = access(word, false); r.global[res] == None {
			return nil, fmt.Errorf("Invalid %s policy: %#v", res, word)
		}
	}
	for _, part := range []struct {
		resource Resource
		prefix   bool
		rules    map[string]rule
	}{
		{Agent, false, d.Agent}, {Agent, true, d.AgentPrefix},
		{Event, false, d.Event}, {Event, true, d.EventPrefix},
		{Key, false, d.Key}, {Key, true, d.KeyPrefix},
		{Node, false, d.Node}, {Node, true, d.NodePrefix},
		{Query, false, d.Query}, {Query, true, d.QueryPrefix},
		{Service, false, d.Service}, {Service, true, d.ServicePrefix},
		{Session, false, d.Session}, {Session, true, d.SessionPrefix},
	} {
		for name, rule := range part.rules {
			if err := r.add(part.resource, part.prefix, name, rule); err != nil {
				return nil, err
			}
		}
	}
	for name, rule := range d.DNSZone {
		if err := r.addZone(name, rule); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// add validates one policy block and merges it into r.
func (r *Rules) add(res Resource, prefix bool, name string, rule rule) error {
	kind := res.keyword(prefix)
	a := access(rule.Policy, res == Key)
	if a == None {
		return fmt.Errorf("Invalid %s policy: %#v of %q", kind, rule.Policy, name)
	}
	r.names[res].set(prefix, name, a)
	if res != Service {
		if rule.Intentions != "" { // Parse retries with parseLenient, which drops the key
			return fmt.Errorf("Invalid %s policy: the rule for %q sets intentions, which only service rules can do", kind, name)
		}
		return nil
	}
	intentions := Read // by default, read access to a service includes its intentions
	switch {
	case rule.Intentions != "":
		if intentions = access(rule.Intentions, false); intentions == None {
			return fmt.Errorf("Invalid %s intentions policy: %#v of %q: use read, write or deny", kind, rule.Intentions, name)
		}
	case a == Deny:
		intentions = Deny
	}
	r.names[Intention].set(prefix, name, intentions)
	return nil
}

// access parses a level of access. It returns None if the word is invalid.
func access(word string, list bool) Access {
	switch word {
	case "deny":
		return Deny
	case "read":
		return Read
	case "write":
		return Write
	case "list":
		if list {
			return List
		}
	}
	return None
}
