package catalog

import (
	"time"

	"consul.internal/model/condition"
)

// MaxDrain is the longest time for which a drain lasts.
const MaxDrain = 72 * time.Hour

// Drain takes instances of the datacenter that stores it out of the answers, until it ends. An instance must match all
// of Zone, NodeMeta and Service that are set. It is immutable.
type Drain struct {
	ID       string
	Zone     string            `json:",omitempty"`
	NodeMeta map[string]string `json:",omitempty"`
	Service  string            `json:",omitempty"`
	Reason   string            `json:",omitempty"`
	Since    time.Time         // in whole seconds
	Until    time.Time         // in whole seconds
}

// Whole reports whether d takes the whole datacenter out, for all services or for one.
func (d *Drain) Whole() bool { return d.Zone == "" && len(d.NodeMeta) == 0 }

// Affects reports whether d applies to a service.
func (d *Drain) Affects(service string) bool { return d.Service == "" || EqualFold(d.Service, service) }

// Covers reports whether d applies to an instance of a service that it affects.
func (d *Drain) Covers(i *Instance) bool {
	for key, want := range d.NodeMeta {
		if have, ok := i.Node.Meta[key]; !ok || have != want {
			return false
		}
	}
	return d.Zone == "" || EqualFold(d.Zone, i.Locality().Zone)
}

// Includes reports whether d covers every instance that o covers, of a service that both affect.
func (d *Drain) Includes(o *Drain) bool {
	return d.Covers(&Instance{Node: &Node{Meta: o.NodeMeta}, Service: &Service{Locality: &Locality{Zone: o.Zone}}})
}

// Conditions names the drain, because it explains instances that are missing in DNS.
func (d *Drain) Conditions() (l condition.List) {
	l.Add(condition.Advice, "drains", "if the work is done, run: consul drain cancel "+d.ID,
		"a drain takes %s out of the answers until %s", d.Selection(), d.Until.UTC().Format(time.RFC3339))
	return l
}
