package catalog

// Inventory is a node with its services and checks.
type Inventory struct {
	*Node
	Services []*Service
	Checks   []*Check // both node and service checks
}
