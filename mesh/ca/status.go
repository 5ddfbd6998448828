package ca

import "time"

// The kinds of certificates in a Lifetime.
const (
	KindRoot         = "root"
	KindIntermediate = "intermediate"
	KindService      = "service"
	KindAgent        = "agent"
)

// Lifetime is the validity of a certificate in use, for metrics and consul doctor.
type Lifetime struct {
	Kind                string
	Name                string    // of the service, node or datacenter
	NotBefore, NotAfter time.Time // zero if no certificate could be had
	Error               string    `json:",omitempty"` // of the last renewal
}

// ServerStatus is the authority as one server sees it.
type ServerStatus struct {
	Server       string
	Certificates []Lifetime // none if the authority has not been created
	CannotSign   string     `json:",omitempty"`
	Upkeep       string     `json:",omitempty"` // why the leader cannot renew an intermediate or token
	// Behind lists the datacenters that still sign below an earlier root.
	Behind []string `json:",omitempty"`
}

// Status has the certificates of an agent, and the status of its datacenter's servers.
type Status struct {
	Leaves  []Lifetime
	Servers []ServerStatus
}
