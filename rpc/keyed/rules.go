package keyed

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"consul.internal/internal/fault"
)

// Policy holds the settings that a reload can change.
type Policy struct {
	VerifyIncoming, VerifyOutgoing bool // encrypt_verify_incoming and encrypt_verify_outgoing
	Certificates                   bool // verify_incoming guards the server port instead
}

// Place is a server port.
type Place struct{ Datacenter, Addr string }

// Stance is what gossip says about a server's demand for the proof.
type Stance uint8

const (
	unlisted Stance = iota
	// Asks is a server that wants the proof.
	Asks
	// DoesNotAsk is a live server that has verify_incoming, or cannot check the proof.
	DoesNotAsk
	// Silent is a server that did not ask when gossip last reached it. It may have been upgraded or reloaded since.
	Silent
)

// Peers is what the gossip pools know.
type Peers struct {
	Servers map[Place]Stance
	// OldServers is set if a server of this datacenter cannot prove a key, and OldMembers if any member of the pools cannot.
	OldServers, OldMembers bool
}

// Use is what an incoming connection is for.
type Use uint8

const (
	Calls  Use = iota // also subscriptions, forwarding and requests for a certificate
	Raft              // also the calls that only local servers may make
	Gossip            // tunneled
)

// Method is the way in which a dialer begins a connection.
type Method uint8

const (
	NoProof Method = iota
	Proof
	// ProofIfKnown is Proof, followed by a connection with NoProof if the server hangs up.
	ProofIfKnown
)

// rules is all that a decision rests on. It is never modified once it is in use.
type rules struct {
	datacenter string
	Policy
	Peers
	lan, wan ring
	proven   map[Place]bool // the Silent servers that have proved a key since
}

func (r *rules) equals(o *rules) bool {
	sameKeys := slices.Equal(r.lan.names(), o.lan.names()) && slices.Equal(r.wan.names(), o.wan.names())
	samePeers := r.OldServers == o.OldServers && r.OldMembers == o.OldMembers && maps.Equal(r.Servers, o.Servers)
	return r.Policy == o.Policy && sameKeys && samePeers && maps.Equal(r.proven, o.proven)
}

// demandsProof reports whether this server refuses plain connections once all members can prove their key.
func (r *rules) demandsProof() bool { return r.VerifyIncoming && !r.Certificates && len(r.lan) > 0 }

var (
	errPlain = fault.Newf(fault.Denied, "the connection does not prove the gossip key: set encrypt on that agent. "+
		"An agent of 0.8.0 must have joined the gossip pool")
	errNotLAN  = fault.Newf(fault.Denied, "the connection proves only a gossip key of the WAN pool, which other datacenters have too")
	errRemoved = fault.Newf(fault.Denied, "the connection's gossip key was removed from the keyring")
	errRedial  = errors.New("the server has begun to ask for the gossip key")
)

// permitIncoming returns an error unless a connection that has proved key may be used so. key is nil for plain text.
func (r *rules) permitIncoming(key *pair, use Use) error {
	switch {
	case key == nil:
		isOpen := !r.demandsProof() || use == Gossip || r.OldServers || (use == Calls && r.OldMembers)
		if !isOpen {
			return errPlain
		}
	case r.lan.has(key):
	case !r.wan.has(key):
		return errRemoved
	case use == Raft:
		return errNotLAN
	}
	return nil
}

// permitDialed is permitIncoming for a connection that this agent has dialed.
func (r *rules) permitDialed(key *pair, to Place) error {
	switch {
	case key == nil && r.mayProve(to) && r.asks(to):
		return errRedial
	case key != nil && !r.ringFor(to).has(key):
		return errRemoved
	}
	return nil
}

// method does not depend on a failed handshake, so nobody on the path can bring about plain text to a server that asks for the proof.
// hasTLS means that the connection uses TLS with certificates anyway.
func (r *rules) method(to Place, hasTLS bool) Method {
	switch stance := r.Servers[to]; {
	case !r.mayProve(to):
		return NoProof
	case r.asks(to):
		return Proof
	case stance == DoesNotAsk, r.Certificates:
		return NoProof
	case stance == unlisted && !hasTLS:
		return Proof
	}
	return ProofIfKnown
}

func (r *rules) asks(to Place) bool { return r.Servers[to] == Asks || r.proven[to] }

func (r *rules) mayProve(to Place) bool { return r.VerifyOutgoing && len(r.ringFor(to)) > 0 }

func (r *rules) ringFor(to Place) ring {
	if strings.EqualFold(to.Datacenter, r.datacenter) {
		return r.lan
	}
	return r.wan
}
