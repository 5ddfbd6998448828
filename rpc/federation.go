package rpc

import "time"

// Link describes a connection that a server keeps with a server of another datacenter, or tries to make.
type Link struct {
	Address    string // the address that is dialed, or from which the other server has dialed
	Datacenter string // "" if no server has answered yet
	Server     string // the other server's node name; "" if none has answered yet
	Incoming   bool   // the other server has dialed
	Up         bool
	RTT        time.Duration
	Sent       uint64 // bytes, including TLS, since the connection was made
	Received   uint64
	Gossip     uint64 // the part of Sent and Received that is WAN gossip
	Problem    string `json:",omitempty"` // one line with the cause and what to do; a link that is up can have one too
}

// FederationProblem is a fault between datacenters that an operator must correct.
type FederationProblem struct {
	Datacenter string // the remote datacenter that it concerns; "" if that is not known
	Text       string // one line with the cause and what to do
}
