package model

import (
	"fmt"
	"net/netip"
	"time"
)

// Datacenter is the number of a datacenter, from 0.
type Datacenter int

// Datacenters is the greatest number of datacenters.
const Datacenters Datacenter = 4

func (d Datacenter) String() string { return fmt.Sprintf("dc%d", int(d)+1) }

// Record is the truth about a run, and the answers that were given. Times count from the beginning
// of the run, and each list is in the order of time.
type Record struct {
	Agents []Agent
	// Linked has the datacenters that only dial out, to the servers of Hub.
	Linked   [Datacenters]bool
	Hub      Datacenter
	Uplinks  [Datacenters]Uplink
	Catalogs [Datacenters][]Catalog
	Steering [Datacenters][]Steering
	Scenes   []Scene
	// Reports has the times at which the program behind an address reported to its TTL check.
	Reports map[netip.Addr][]time.Duration
	Dials   []Dial
	// Views is empty unless a datacenter has an Uplink.
	Views []View
	// Listed has, for each datacenter, the names in the lists of the steered port that may need other datacenters.
	Listed  [Datacenters][]*Name
	Answers []Answer
	// Collect frees the garbage of Judge, for a run in which the runtime does not; optional.
	Collect func()
}

// datacenters returns the number of datacenters.
func (r *Record) datacenters() (n Datacenter) {
	for _, a := range r.Agents {
		n = max(n, a.DC+1)
	}
	return n
}

// Agent is what never changes about an agent. Its index in Record.Agents identifies it.
type Agent struct {
	Name   string
	DC     Datacenter
	Server bool
	// Region and Zone are its locality.
	Region, Zone string
	// OwnToken reports that no other agent has the same DNS token.
	OwnToken bool
	// Presence is the address of its instance of PresenceService.
	Presence netip.Addr
	// Checked is the address of its instance with a TTL check; see Record.Reports.
	Checked netip.Addr
}

// PresenceService has an instance without checks on every agent.
const PresenceService = "app"

// Catalog is the committed state of a datacenter from a moment on.
type Catalog struct {
	At      time.Duration
	Healthy map[string][]Instance // by service
	Nodes   map[string]netip.Addr
	Queries map[string]bool
	// Restored reports that the state comes from a backup.
	Restored bool
	// Batch reports that several log entries made the change at once. A read may have seen some of them.
	Batch bool
}

// Instance is an instance of a service. Only a machine with a new name and a new node ID shares its address, with its former self.
type Instance struct {
	Addr    netip.Addr
	Tag     string
	Version string
}

// Scene is the state of the machines and the network from a moment on.
type Scene struct {
	At       time.Duration
	Machines []Machine // as Record.Agents
	Standing
}

// Standing is the state of the datacenters in a Scene.
type Standing struct {
	// Primary has the datacenter that each one takes for the primary.
	Primary [Datacenters]Datacenter
	// HasTokens reports that the datacenter stores the tokens or copies of them.
	HasTokens [Datacenters]bool
	// Forgotten reports that an operator has removed the datacenter and that it has not returned.
	Forgotten [Datacenters]bool
	// MayReturn reports that a forgotten datacenter has only left, and so returns when its servers join again.
	MayReturn [Datacenters]bool
	// Rebuilding reports that a new cluster awaits its restore, which R3 makes an exception for.
	Rebuilding [Datacenters]bool
}

// Machine is the state of an agent in a Scene.
type Machine struct {
	Up, Frozen bool
	// Spare reports that the machine is not a member of its datacenter: it is not enrolled yet, or it was revoked and taken away.
	Spare bool
	// Asleep reports that the machine is suspended. Its own clock counts that as longer than every limit of the rules.
	Asleep bool
	// Crashed reports that the agent has ended without saving anything.
	Crashed bool
	// Node is the present node name, if that is not Agent.Name.
	Node string
	// Departing reports that the agent is leaving or has lost its address, so that it takes its own services out.
	Departing bool
	// Awaited reports that the agent is down, and has announced its restart.
	Awaited bool
	// Entering reports that the gossip port was blocked when a server moved, or when a client agent returned from a leave.
	Entering bool
	// Astray reports that a client agent may know no present address of its servers.
	Astray bool
	// Stranded reports that the only server of a datacenter has moved, as have those of the others, and knows no present address of them.
	Stranded bool
	// Unlisted reports that the token of a rebuilt server does not allow its services yet.
	Unlisted bool
	// Replaced reports that a linked server has an empty disk, and that its predecessor may still hold its name in the WAN pool.
	Replaced bool
	// Empty reports that a server has not got the state of its cluster yet.
	Empty  bool
	Starts int // number of starts so far
	// Resets counts the events at which the agent forgets its names: a new disk or a new DNS token.
	Resets int
	// Leads, HasLeader and InContact are raft's view on a server. InContact reports that the server
	// leads or has just heard from the leader, and that it has applied the log.
	Leads, HasLeader, InContact bool
	// Calls are the agents whose server port this one can connect to, directly or over a link. Gossips are
	// those that get its gossip packets. Both are empty unless the agent runs, and have running agents only.
	Calls, Gossips Set
	// WANBlocked are the running agents at which only the port of the WAN pool is blocked for this one.
	WANBlocked Set
	// Holds are the servers of other sites that this one refuses until the operator has run "consul confirm".
	Holds Set
	// Accepted reports for each datacenter whether the agent's DNS token is valid there.
	Accepted [Datacenters]bool
	// Unreplicated reports for each datacenter that it lacks the new secret of that token, while the primary has no leader.
	Unreplicated [Datacenters]bool
	// Missed are the client agents whose DNS token a server without a leader lacks. Such a token is local, so it can ask nobody for it.
	Missed Set
	// OldSecret reports that a new root has replaced the secret of that token, and that the agent has not taken the new one yet.
	OldSecret bool
}

// Set is a set of agents.
type Set uint32

// Has reports whether the agent is in the set.
func (s Set) Has(agent int) bool { return s&(1<<agent) != 0 }

// Add puts the agent into the set.
func (s *Set) Add(agent int) { *s |= 1 << agent }

// Mode says how a name combines its targets.
type Mode int

const (
	InOrder Mode = iota // the first target that has instances
	Nearest             // the first target, else the others in the order of their distance
	Union               // all targets
	Steered             // as the traffic policy and the drains of the first target say
)

// Name is a DNS name or an HTTP path, with its meaning at one agent.
type Name struct {
	Text string
	Form string // kind of name, for the statistics
	Mode Mode
	// Targets is empty if the name has a datacenter that never existed.
	Targets []Target
	// Query reports that the name is a prepared query, which a server may execute for the agent.
	Query bool
	// Redirect reports that a resolver of the own datacenter names the target.
	Redirect bool
	// HTTP reports that the answer needs a leader.
	HTTP bool
	// Spelled reports that a steered name has its datacenter in it.
	Spelled bool
	// SRV reports that the question is for SRV records instead of A records.
	SRV bool
	// Client is the EDNS client subnet of a client whose home is the first target's datacenter; optional.
	Client netip.Addr

	// Route is set for a name on the steered port, and so are the fields below.
	Route Route
	// Service is the name that the reader looks for.
	Service string
	// WithDC reports that the request asks for the first target's datacenter by ?dc.
	WithDC bool
	// Twin is the ID of the DNS name that must have the same instances (R4); optional.
	Twin string
	// LocalToken reports that the reader gets no failover. Targets then has only the own datacenter.
	LocalToken bool
	// WithFailover is what the name of such a reader means to other readers.
	WithFailover *Name
}

// IsReverse reports whether the question is for the PTR record of an address. An answer with the right node has that address.
func (n *Name) IsReverse() bool { return len(n.Targets) == 1 && n.Targets[0].At.IsValid() }

// ID identifies the name among those of one agent.
func (n *Name) ID() string {
	if n.Client.IsValid() {
		return n.Text + " for " + n.Client.String()
	}
	return n.Text
}

// Target selects a node or instances of a service in one datacenter.
type Target struct {
	DC                    Datacenter
	Service, Tag, Version string
	Node                  string
	// At selects the node only while it has this address; optional.
	At netip.Addr
	// Query is a prepared query without which the target is empty; optional.
	Query string
}

// Answer is what an agent said about a name.
type Answer struct {
	Agent       int
	Name        *Name
	Asked, Done time.Duration
	Failed      bool // SERVFAIL, or an error of HTTP other than 404
	Stale       bool
	Addrs       []netip.Addr       // sorted
	Weights     map[netip.Addr]int // of SRV records
	Status      string             // as the agent gave it, for people
	Token       string             // the agent's DNS token during a read of the steered port
	Listed      bool               // the reply of ServicesRoute has the name
	// Lagging has the datacenters whose names the agent held as stale when it failed. An error cannot carry the stale mark.
	Lagging [Datacenters]bool
	// Repeated reports that the run has asked only because the last answer was marked. The share of stale answers leaves it out.
	Repeated bool
}

func (a *Answer) String() string {
	mark := ""
	if a.Stale {
		mark = " stale"
	}
	if len(a.Weights) > 0 {
		mark += fmt.Sprint(" SRV ", a.Weights)
	}
	return fmt.Sprintf("%s%s %v after %v", a.Status, mark, a.Addrs, (a.Done - a.Asked).Round(time.Millisecond))
}
