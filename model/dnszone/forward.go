package dnszone

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/upstream"
)

// Forward lists the servers that answer a forwarded zone. Each entry is a string in the format that ParseServer accepts.
type Forward struct {
	Servers     []string            `cbor:",omitempty" json:",omitempty"`
	Datacenters map[string][]string `cbor:",omitempty" json:",omitempty"` // overrides Servers for the agents of these datacenters
}

// Recursors is a keyword that stands alone in a server list and sends the zone's names to the recursors. Such a forwarded zone
// exempts a subtree from an enclosing zone.
const Recursors = "recursors"

// Limits of a Forward. All forwarded zones must fit into one message to an agent.
const (
	MaxForwardServers     = 16
	MaxForwardDatacenters = 128
	maxForwardBytes       = 4 << 10
)

// In returns the servers for the agents of a datacenter.
func (f *Forward) In(datacenter string) []string {
	if servers, ok := f.Datacenters[catalog.Fold(datacenter)]; ok {
		return servers
	}
	return f.Servers
}

// All returns the servers of all datacenters.
func (f *Forward) All() []string {
	all := slices.Clone(f.Servers)
	for _, dc := range slices.Sorted(maps.Keys(f.Datacenters)) {
		all = append(all, f.Datacenters[dc]...)
	}
	return all
}

// String returns the servers as "10.0.0.1:53,10.0.0.2:53 dc2=10.2.0.1:53".
func (f Forward) String() string {
	text := strings.Join(f.Servers, ",")
	for _, dc := range slices.Sorted(maps.Keys(f.Datacenters)) {
		text += " " + dc + "=" + strings.Join(f.Datacenters[dc], ",")
	}
	return text
}

func (f Forward) normalized() (out Forward, err error) {
	if len(f.Servers)+len(f.Datacenters) == 0 {
		return out, nil
	}
	if len(f.Datacenters) > MaxForwardDatacenters {
		return out, fault.Newf(fault.Invalid, "Forward.Datacenters may have at most %d entries", MaxForwardDatacenters)
	}
	if out.Servers, err = NormalizeServers(f.Servers); err != nil {
		return out, fault.Newf(fault.Invalid, "Forward.Servers: %w", err)
	}
	for _, dc := range slices.Sorted(maps.Keys(f.Datacenters)) {
		servers, err := NormalizeServers(f.Datacenters[dc])
		if _, twice := out.Datacenters[catalog.Fold(dc)]; twice || dc == "" || strings.ContainsFunc(dc, notInDatacenter) {
			err = errors.New("it is not the name of a datacenter, or is listed twice")
		}
		if err != nil {
			return out, fault.Newf(fault.Invalid, "Forward.Datacenters: %.100q: %w", dc, err)
		}
		if out.Datacenters == nil {
			out.Datacenters = map[string][]string{}
		}
		out.Datacenters[catalog.Fold(dc)] = servers
	}
	if size := len(out.String()); size > maxForwardBytes {
		return out, fault.Newf(fault.Invalid, "Forward has %d bytes, and the limit is %d: specify a service instead", size, maxForwardBytes)
	}
	return out, nil
}

func notInDatacenter(r rune) bool {
	return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_", r)
}

// NormalizeServers checks the servers of a forwarded zone, and returns them in canonical form, without duplicates.
func NormalizeServers(texts []string) (out []string, err error) {
	switch {
	case len(texts) == 0:
		return nil, fmt.Errorf("no server is given: name an address, a service or %q", Recursors)
	case len(texts) > MaxForwardServers:
		return nil, fmt.Errorf("%d servers are given, and the limit is %d", len(texts), MaxForwardServers)
	case slices.Contains(texts, Recursors) && len(texts) > 1:
		return nil, fmt.Errorf("%q must stand alone, because the names of a zone with servers never go to the recursors", Recursors)
	case texts[0] == Recursors:
		return []string{Recursors}, nil
	}
	for _, text := range texts {
		s, err := ParseServer(text)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(out, s.String()) {
			out = append(out, s.String())
		}
	}
	return out, nil
}

// Server is one entry of a Forward: an address, or a name in the catalog.
type Server struct {
	Address upstream.Address // if Name is empty
	Name    string           // the canonical name of a service, a prepared query or a node
	Port    uint16           // with Name; 0 means the port of each instance, or 53 if it has none
}

// ParseServer reads an address as upstream.Parse does, or a name with an optional port.
func ParseServer(text string) (s Server, err error) {
	host, port, hasPort := strings.Cut(text, ":")
	if strings.HasPrefix(port, "//") || strings.Contains(port, ":") || strings.Contains(host, "#") || strings.Trim(host, "0123456789.") == "" {
		s.Address, err = upstream.Parse(text)
		return s, err
	}
	if s.Name, err = ParseName(host); err != nil {
		return s, err
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if s.Port = uint16(n); hasPort && (err != nil || n == 0) {
		return s, fmt.Errorf("%.100q has no port between 1 and 65535", text)
	}
	return s, nil
}

// String formats s in the form that ParseServer accepts.
func (s Server) String() string {
	switch {
	case s.Name == "":
		return s.Address.Full()
	case s.Port == 0:
		return s.Name
	}
	return s.Name + ":" + strconv.Itoa(int(s.Port))
}

// checkForwarded refuses records in a forwarded zone. It also refuses to change an existing zone to or from a forwarded zone, which
// would hide its records or leave an empty zone.
func (e *Editor) checkForwarded(next Settings) error {
	name, forwarded := Display(e.name), next.Type() == Forwarded
	switch {
	case e.base != nil && forwarded && e.base.Settings.Type() != Forwarded:
		return fault.Newf(fault.Conflict, "DNS zone %s has records of its own, so it cannot be forwarded: delete it first", name)
	case e.base != nil && !forwarded && e.base.Settings.Type() == Forwarded:
		return fault.Newf(fault.Conflict, "DNS zone %s is forwarded, and needs at least one server: delete it to end the forwarding", name)
	case !forwarded || len(e.changed) == 0:
		return nil
	case e.restores: // a backup includes the generated SOA and NS records
		clear(e.changed)
		return nil
	}
	return fault.Newf(fault.Conflict, "DNS zone %s is forwarded to %s, and has no records here: write them there, "+
		"or create a zone below it", name, next.Forward)
}
