package kv

// Verb names the action that a transaction operation performs.
type Verb string

// Verbs. Nodes, services and checks support Get, Set, CAS, Delete and DeleteCAS only.
const (
	Set            Verb = "set"
	CAS            Verb = "cas"
	Lock           Verb = "lock"
	Unlock         Verb = "unlock"
	Get            Verb = "get"
	GetOrEmpty     Verb = "get-or-empty"
	GetTree        Verb = "get-tree"
	CheckIndex     Verb = "check-index"
	CheckSession   Verb = "check-session"
	CheckNotExists Verb = "check-not-exists"
	Delete         Verb = "delete"
	DeleteTree     Verb = "delete-tree"
	DeleteCAS      Verb = "delete-cas"
)

// Changes reports whether v can modify the state. It returns false for unknown verbs.
func (v Verb) Changes() bool {
	switch v {
	case Set, CAS, Lock, Unlock, Delete, DeleteTree, DeleteCAS:
		return true
	}
	return false
}

// OfKeys reports whether v is valid in a key operation.
func (v Verb) OfKeys() bool {
	switch v {
	case Get, GetOrEmpty, GetTree, CheckIndex, CheckSession, CheckNotExists:
		return true
	}
	return v.Changes()
}

// OfCatalog reports whether v is valid in a node, service or check operation.
func (v Verb) OfCatalog() bool {
	switch v {
	case Get, Set, CAS, Delete, DeleteCAS:
		return true
	}
	return false
}
