package clustercopy

import (
	"cmp"
	"fmt"
)

// Scope holds the fields with which Consul puts an object into a peer, a namespace or a partition.
type Scope struct{ Peer, PeerName, Namespace, Partition string }

// Check returns an error unless the object is in the default scope. The copy of another object would become a local one.
func (s Scope) Check() error {
	for _, f := range []struct{ what, name string }{
		{"peer", cmp.Or(s.Peer, s.PeerName)}, {"namespace", s.Namespace}, {"partition", s.Partition},
	} {
		if f.name != "" && f.name != "default" {
			return fmt.Errorf("it uses the %s %q, and this cluster has no %[1]ss: create a local replacement by hand", f.what, f.name)
		}
	}
	return nil
}

// scope returns the scope of o itself. Its parts may refer to a peer, as failover targets, upstreams and intention sources do.
func (o object) scope() Scope {
	return Scope{o.text("Peer"), o.text("PeerName"), o.text("Namespace"), o.text("Partition")}
}
