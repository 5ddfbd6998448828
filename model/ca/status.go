package ca

import "time"

// Values of Lifetime.Kind.
const (
	KindRoot         = "root"
	KindIntermediate = "intermediate"
	KindService      = "service"
	KindAgent        = "agent"
)

// Lifetime describes the validity period of a certificate in use, for metrics and "consul doctor".
type Lifetime struct {
	Kind                string
	Name                string    // service, node or datacenter name
	NotBefore, NotAfter time.Time // zero if no certificate could be obtained
	Error               string    `json:",omitempty"` // error from the last renewal attempt
}

// ServerStatus is the status of the CA as seen by one server.
type ServerStatus struct {
	Server       string
	Certificates []Lifetime // empty if the CA has not been created
	CannotSign   string     `json:",omitempty"`
	Upkeep       string     `json:",omitempty"` // why the leader cannot renew an intermediate or token
	// Behind lists the datacenters that have not yet moved to the active root.
	Behind []string `json:",omitempty"`
}

// Status describes an agent's leaf certificates and the CA status of its datacenter's servers.
type Status struct {
	Leaves  []Lifetime
	Servers []ServerStatus
}
