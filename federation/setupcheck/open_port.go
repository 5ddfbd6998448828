package setupcheck

import (
	"slices"
	"strings"

	"consul.internal/model/condition"
)

// OpenPort lists the members that cannot prove the gossip key, and so keep a server's port open; see package keyed.
type OpenPort struct {
	DemandsProof     bool     // the port would be closed without them
	Servers, Clients []string // of this datacenter
	Datacenters      []string
}

// IsOpen reports whether there is such a member.
func (o OpenPort) IsOpen() bool { return o.hasLocalCause() || len(o.Datacenters) > 0 }

func (o OpenPort) hasLocalCause() bool { return len(o.Servers)+len(o.Clients) > 0 }

// openPort reports the agents and datacenters through which a machine without the gossip key reaches this server.
func (f *Facts) openPort() (l condition.List) {
	o := f.OpenPort
	if !o.DemandsProof || f.hidden {
		return nil
	}
	var causes []string
	for _, group := range []struct {
		kind  string
		names []string
	}{{"servers", o.Servers}, {"client agents", o.Clients}, {"datacenters", o.Datacenters}} {
		if len(group.names) > 0 {
			causes = append(causes, group.kind+": "+list(group.names))
		}
	}
	if len(causes) > 0 {
		l.Add(condition.ServerPortOpen, "everybody can use the server port of %s without the gossip key, because these cannot prove it (%s)",
			f.Datacenter, strings.Join(causes, "; "))
	}
	var forwarding []string
	for _, a := range f.Answers {
		if a.OpenPort && a.Datacenter != f.Datacenter && !slices.Contains(o.Datacenters, a.Datacenter) {
			forwarding = append(forwarding, a.Datacenter)
		}
	}
	if len(forwarding) > 0 {
		l.Add(condition.ServerPortOpen.Detailed(`"consul status" there lists the agents that keep the port open`),
			"everybody can use the server port of %s without the gossip key, and calls are forwarded from there to %s",
			list(forwarding), f.Datacenter)
	}
	return l
}
