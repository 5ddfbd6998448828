package gossip

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/version"
	"consul.internal/model/capability"
	"consul.internal/model/reach"
)

// Values of the "role" tag.
const (
	RoleServer = "consul"
	RoleClient = "node"
)

// Names of the tags that carry a server's Identity.Cluster and Identity.Origin.
const (
	TagCluster = "cluster"
	TagOrigin  = "origin"
)

// TagChosen is the tag in which a server of the WAN pool announces which cluster it has chosen for another datacenter; see package wan.
const TagChosen = "chosen"

// TagKey is the tag that carries an agent's KeyRole.
const TagKey = "key"

// KeyRole says what an agent does with its gossip key at the server port; see package keyed.
type KeyRole string

const (
	NoKeyProof KeyRole = ""     // it runs 0.8.0, is enrolled, or has no key
	HasKey     KeyRole = "has"  // it can prove the key
	AsksForKey KeyRole = "asks" // it is a server that also wants others to prove the key
)

// LacksKeyProof reports whether a member has the gossip key, but cannot prove it. A failed member of 0.8.0 counts until it is removed,
// because it may only have lost its gossip. A later release lacks the tag if it has no key, so such a member counts only while it gossips.
func LacksKeyProof(role KeyRole, build string, status Status) bool {
	return role == NoKeyProof && status != StatusLeft && (status != StatusFailed || !version.IsRelease9OrLater(build))
}

// Identity is the information that this agent advertises to other members in its tags.
type Identity struct {
	Name       string
	ID         string // a UUID
	Datacenter string
	Segment    string
	Build      string // version, such as "1.21.0:revision"
	Key        KeyRole
	Extra      map[string]string
	// Reconnect is how long other members remember this client agent after it fails; 0 means their
	// own default. Servers cannot set it, because a forgotten server ceases to be a voter.
	Reconnect time.Duration

	Server      bool // the following fields are for servers only
	ServerPort  int  // port for RPC and raft
	Bootstrap   bool
	Expect      int
	Restore     bool             // has an archive to bootstrap from
	ReadReplica bool             // never votes
	Level       capability.Level // highest supported capability level; 0 means unknown
	Cluster     string           // ID of the raft cluster; "" before the bootstrap
	Origin      string           // after a restore into a new cluster, the ID of the cluster that created the data
	WANPort     int              // WAN gossip port; 0 if the server is not in the WAN pool
	// WANAddr is the server's WAN gossip address, if it differs from the LAN address. The other
	// servers in the datacenter use it together with WANPort.
	WANAddr netip.Addr
}

var (
	validID = regexp.MustCompile(`^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$`)
	validDC = regexp.MustCompile(`^[a-zA-Z0-9_-]+$`)
)

const (
	// maxDatacenter limits the length of a datacenter name so that the tags fit serf's 512 bytes.
	maxDatacenter = 64
	// maxExpect is the highest allowed bootstrap_expect.
	maxExpect = 1000
)

// ValidID reports whether id has the form of a node or cluster ID.
func ValidID(id string) bool { return validID.MatchString(id) }

// Validate returns all errors in the identity.
func (i Identity) Validate() error {
	var errs []error
	wrong := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fault.Newf(fault.Invalid, format, args...))
		}
	}
	wrong(!validID.MatchString(i.ID), "node ID %q is not a UUID", i.ID)
	wrong(!validDC.MatchString(i.Datacenter) || len(i.Datacenter) > maxDatacenter,
		"datacenter %q has characters other than letters, digits, '-' and '_', or more than %d", i.Datacenter, maxDatacenter)
	wrong(i.Reconnect < 0, "the reconnect timeout %v is negative", i.Reconnect)
	if i.Server {
		wrong(i.Reconnect != 0, "a server cannot have a reconnect timeout of its own")
		wrong(i.ServerPort < 1 || i.ServerPort > 65535, "server port %d is not between 1 and 65535", i.ServerPort)
		wrong(i.Expect < 0 || i.Expect > maxExpect, "bootstrap_expect %d is out of range", i.Expect)
	}
	return errors.Join(errs...)
}

// Tags returns the tags that describe the agent.
func (i Identity) Tags() map[string]string {
	tags := map[string]string{}
	maps.Copy(tags, i.Extra)
	maps.Copy(tags, map[string]string{
		"role": RoleClient, "dc": i.Datacenter, "id": i.ID, "build": i.Build,
		"vsn": "2", "vsn_min": "2", "vsn_max": "3", "segment": i.Segment,
	})
	if i.Key != NoKeyProof {
		tags[TagKey] = string(i.Key)
	}
	if !i.Server {
		if i.Reconnect > 0 {
			tags[TagReconnect] = i.Reconnect.String()
		}
		return tags
	}
	tags["role"], tags["port"], tags["raft_vsn"] = RoleServer, strconv.Itoa(i.ServerPort), "3"
	if i.Bootstrap {
		tags["bootstrap"] = "1"
	}
	if i.Expect > 0 {
		tags["expect"] = strconv.Itoa(i.Expect)
	}
	if i.Restore {
		tags["restore"] = "1"
	}
	if i.ReadReplica {
		tags["read_replica"] = "1"
	}
	if i.Level > 0 {
		tags["level"] = strconv.Itoa(int(i.Level))
	}
	if i.Cluster != "" {
		tags[TagCluster] = i.Cluster
	}
	if i.Origin != "" {
		tags[TagOrigin] = i.Origin
	}
	if i.WANPort > 0 {
		tags["wan_join_port"] = strconv.Itoa(i.WANPort)
		if i.WANAddr.IsValid() {
			tags["wan_join_addr"] = i.WANAddr.String()
		}
	}
	return tags
}

// ServerMember describes a server, as parsed from its gossip tags.
type ServerMember struct {
	ID         string
	Name       string
	Datacenter string
	Segment    string
	Addr       netip.AddrPort // address for RPC and raft
	Expect     int
	Bootstrap  bool
	Restore    bool
	NonVoter   bool
	Build      string
	RaftVsn    int
	Level      capability.Level
	Cluster    string
	Origin     string
	WAN        netip.AddrPort // WAN gossip address; the port is 0 if the server is not in the WAN pool
	Status     Status
	// Via lists the datacenters to which the server has links. Reach is the "host:port" at which other datacenters reach its server
	// port. Both are set only for a server with a placeholder address.
	Via   []string
	Reach string
	Key   KeyRole `json:",omitempty"`
}

// Address returns the "host:port" that other agents use for the server's RPC port.
func (s ServerMember) Address() string { return cmp.Or(s.Reach, s.Addr.String()) }

// AgentMember is a member with its parsed tags.
type AgentMember struct {
	Member
	Server *ServerMember // nil for client agents
}

// NotServer is the kind of error that ParseServer returns for a client agent.
const NotServer = fault.NotFound

// ParseServer parses the tags of a server. The error is NotServer for a client agent, and
// fault.Invalid for invalid tags.
func ParseServer(m Member) (ServerMember, error) {
	if m.Tags["role"] != RoleServer {
		return ServerMember{}, fault.Newf(NotServer, "gossip member %q is not a server", m.Name)
	}
	s := ServerMember{
		ID: m.ID, Name: m.Name, Datacenter: m.Tags["dc"], Segment: m.Tags["segment"],
		Build: m.Tags["build"], Status: m.Status, Cluster: m.Tags[TagCluster], Origin: m.Tags[TagOrigin],
		Bootstrap: m.Tags["bootstrap"] == "1", Restore: m.Tags["restore"] == "1",
		NonVoter: m.Tags["read_replica"] == "1" || m.Tags["nonvoter"] == "1", Key: KeyRole(m.Tags[TagKey]),
	}
	if !validID.MatchString(s.ID) || !validDC.MatchString(s.Datacenter) || len(s.Datacenter) > maxDatacenter || !m.Addr.IsValid() {
		return ServerMember{},
			fault.Newf(fault.Invalid,
				"server %q has no valid node ID, datacenter or address in its gossip tags, so it is ignored: "+
					"check its node_id, datacenter and advertise_addr", m.Name)
	}
	port, err := number(m.Tags, "port", 1, 65535)
	if err != nil || port == 0 {
		return ServerMember{},
			fault.Newf(fault.Invalid, "server %q has no valid port in its gossip tags, so it is ignored: check its ports.server", m.Name)
	}
	s.Addr = netip.AddrPortFrom(m.Addr, uint16(port))
	if IsPlaceholder(m.Addr) {
		s.Via, s.Reach = strings.FieldsFunc(m.Tags[TagVia], func(r rune) bool { return r == ',' }), m.Tags[TagReach]
	}
	if s.Reach != "" && CheckHostPort(s.Reach) != nil {
		return ServerMember{}, fault.Newf(fault.Invalid, "server %q advertises %.100q: check its advertise_addr_wan", m.Name, s.Reach)
	}
	var errs [4]error
	wan := 0
	wan, errs[3] = number(m.Tags, "wan_join_port", 0, 65535)
	s.WAN = netip.AddrPortFrom(m.Addr, uint16(wan))
	if text, ok := m.Tags["wan_join_addr"]; ok {
		addr, err := netip.ParseAddr(text)
		if err != nil {
			return ServerMember{},
				fault.Newf(fault.Invalid,
					"server %q: wan_join_addr %.100q is not an IP address: check its advertise_addr_wan", m.Name, text)
		}
		s.WAN = netip.AddrPortFrom(addr, uint16(wan))
	}
	s.Expect, errs[0] = number(m.Tags, "expect", 0, maxExpect)
	s.RaftVsn, errs[1] = number(m.Tags, "raft_vsn", 0, 255)
	var level int
	level, errs[2] = number(m.Tags, "level", 0, 1<<30)
	s.Level = capability.Level(min(level, math.MaxUint16))
	if err := errors.Join(errs[:]...); err != nil {
		return ServerMember{}, fault.Newf(fault.Invalid, "server %q: %w", m.Name, err)
	}
	return s, nil
}

// number parses a numeric tag. It returns 0 if the tag is missing.
func number(tags map[string]string, name string, low, high int) (int, error) {
	text, ok := tags[name]
	if !ok {
		return 0, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < low || n > high {
		return 0, fmt.Errorf(
			"the member's gossip tag %s has the invalid value %.20q; valid are %d to %d: compare the versions of both agents",
			name, text, low, high)
	}
	return n, nil
}

// Check returns an error unless m has valid tags and is in this agent's datacenter and segment.
func (i Identity) Check(m Member) error {
	if dc := m.Tags["dc"]; !strings.EqualFold(dc, i.Datacenter) {
		return reach.Mark(reach.OtherDatacenter, dc, fault.Newf(fault.Denied,
			"Member '%s' part of wrong datacenter '%.64s'; this agent is of '%s': correct datacenter or retry_join",
			m.Name, dc, i.Datacenter))
	}
	if segment := m.Tags["segment"]; segment != i.Segment {
		return fault.Newf(fault.Denied,
			"Member '%s' part of wrong segment '%.64s' (expected '%s'): check that retry_join names agents of this cluster only",
			m.Name, segment, i.Segment)
	}
	if !validID.MatchString(m.ID) {
		return fault.Newf(fault.Denied, "Member '%s' has no node ID, so it may not join the gossip pool: check its node_id", m.Name)
	}
	switch m.Tags["role"] {
	case RoleClient:
		return nil
	case RoleServer:
		_, err := ParseServer(m)
		return err
	}
	return fault.Newf(fault.Denied,
		"Member '%s' is neither server nor client, so it may not join the gossip pool: check which program runs at its address", m.Name)
}

// ReadAgent parses the tags of a member.
func ReadAgent(m Member) AgentMember {
	out := AgentMember{Member: m}
	if m.Tags["role"] != RoleServer {
		return out
	}
	if s, err := ParseServer(m); err == nil {
		out.Server = &s
	}
	return out
}
