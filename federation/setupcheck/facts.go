package setupcheck

import (
	"net/netip"
	"slices"
	"time"

	"consul.internal/gossip"
	"consul.internal/model/condition"
	"consul.internal/model/reach"
	"consul.internal/rpc"
)

// Config describes the agent, as its files do.
type Config struct {
	Node, ID, Datacenter string
	Server, Enrolled     bool
	Expect               int  // bootstrap_expect
	UsesTLS              bool // outgoing connections to servers use TLS
	// LAN and WAN are the advertised gossip addresses. The port of WAN is 0 if the agent is not in that pool.
	LAN, WAN   netip.AddrPort
	ServerPort int
}

// Facts is all that a diagnosis rests on.
type Facts struct {
	Config
	Uptime   time.Duration
	Leader   bool // the agent knows a leader
	Settings rpc.SharedSettings
	OpenPort OpenPort
	Pools

	Servers []Server         // the other servers of all datacenters that have an address
	Links   []condition.Link // of this server
	Stale   map[string]Names // the remote datacenters whose names are not current
	Refused map[string]bool  // the remote datacenters that refuse this server's DNS token
	Answers []Answer

	hidden bool // the reader may see nothing that was learned from the cluster, except the names of datacenters
}

// Pools describes the agent's gossip pools.
type Pools struct {
	LANJoin, WANJoin Join
	Datacenters      []string      // the other known datacenters, also those that have left
	MissingSites     bool          // WAN gossip is off, although other sites are enrolled
	Quiet            time.Duration // since a server has last joined a pool, this one included
	Symptoms         gossip.Symptoms
	Rejected         *Rejected       // nil unless the agent's own servers are silent
	Tunneled         []reach.Contact // the WAN gossip addresses that UDP does not reach, although TCP does
}

// Rejected is a server whose cluster the agent does not follow.
type Rejected struct {
	Name, Address string
	Since         time.Time
}

// Join describes the attempts to join one pool.
type Join struct {
	Configured bool            // retry_join, or retry_join_wan, is not empty
	Own        []string        // its addresses that are this agent's or, in the WAN pool, those of its datacenter
	Contacts   []reach.Contact // with its other addresses
	Alone      bool            // the agent sees no live server of its datacenter, or of another one, and no agent has joined it
	HadPeers   bool            // it knows such a server that has failed or left
	Interval   time.Duration   // the longest pause between two attempts
}

// Server is another server, with the outcome of this agent's last dial of its server port.
type Server struct {
	Name, ID, Datacenter string
	Alive                bool // in gossip
	Indirect             bool // only a hub or a link leads there
	Contact              reach.Contact
}

// Names describes a copy of a remote datacenter's names that is not current.
type Names struct {
	Heard bool // it has been current before
}

// Answer is a server's reply to rpc.StatusContact.
type Answer struct {
	Datacenter string
	Server     string // "" for a remote datacenter, in which the router chooses the server
	rpc.ContactReply
}

// WithoutLearned returns f without the names and addresses that the agent has learned from the cluster. An address stays if its host
// is in the agent's own files.
func (f Facts) WithoutLearned() Facts {
	f.hidden = true
	var hosts []string
	for _, j := range []*Join{&f.LANJoin, &f.WANJoin} {
		j.Contacts = slices.Clone(j.Contacts)
		for i, c := range j.Contacts {
			j.Contacts[i].Result = withoutNames(c.Result)
			hosts = append(hosts, hostOf(c.Address))
		}
	}
	f.Servers, f.Answers = slices.Clone(f.Servers), slices.Clone(f.Answers)
	for i := range f.Servers {
		sv := &f.Servers[i]
		sv.Name, sv.Contact.Result = "", withoutNames(sv.Contact.Result)
		if !slices.Contains(hosts, hostOf(sv.Contact.Address)) {
			sv.Contact.Address = "port " + portOf(sv.Contact.Address)
		}
	}
	for i := range f.Answers {
		f.Answers[i].Server, f.Answers[i].Settings.Domains = "", nil
	}
	if r := f.Rejected; r != nil {
		f.Rejected = &Rejected{Since: r.Since}
		if slices.Contains(hosts, hostOf(r.Address)) {
			f.Rejected.Address = r.Address
		}
	}
	f.Symptoms, f.Tunneled = gossip.Symptoms{}, nil
	return f
}

func withoutNames(r reach.Result) reach.Result {
	if r.Outcome == reach.NameTaken || r.Outcome == reach.IDTaken || r.Outcome == reach.Rejected {
		r.Detail = ""
	}
	return r
}

// ReachesServers reports whether a server of the agent's datacenter answers.
func (f *Facts) ReachesServers() bool { return f.Server || f.hasAnswered(f.Datacenter) }

// Diagnose applies all rules.
func (f *Facts) Diagnose() condition.Setup {
	var s condition.Setup
	found := slices.Concat(f.lanJoin(), f.wanJoin(), f.outbound(), f.inbound(), f.primary(), f.differences(), f.gossip(), f.openPort())
	for _, c := range found {
		if !slices.ContainsFunc(s.Findings, func(have condition.SetupFinding) bool { return have.Text == c.Text }) {
			s.Add(c)
		}
	}
	s.Outages, s.Confirmed = f.outages(), len(s.Conditions().Faults()) == 0 && f.confirmed()
	return s
}
