package summary

import (
	"maps"
	"slices"

	"consul.internal/model/catalog"
)

// Tally aggregates the instances of a service. Its JSON is that of /v1/internal/ui/services.
type Tally struct {
	Kind                 string
	Name                 string
	Datacenter           string
	Tags                 []string
	Nodes                []string
	ExternalSources      []string
	InstanceCount        int
	ChecksPassing        int
	ChecksWarning        int
	ChecksCritical       int
	GatewayConfig        struct{} `cbor:"-"`
	TransparentProxy     bool     `cbor:"-"`
	ConnectNative        bool
	ConnectedWithProxy   bool
	ConnectedWithGateway bool `cbor:"-"`
}

// Tallies returns a Tally for each spelling of a service among the instances, sorted by name. endpoints includes their sidecars.
func Tallies(instances, endpoints []*catalog.Instance) []*Tally {
	byName := map[string]*Tally{}
	for _, i := range instances {
		t := byName[i.Service.Name]
		if t == nil {
			t = &Tally{Kind: i.Service.Kind, Name: i.Service.Name, Datacenter: i.Node.Datacenter}
			byName[t.Name] = t
		}
		t.add(i)
	}
	for _, i := range endpoints {
		if t := byName[i.Service.Proxy.DestinationServiceName]; t != nil {
			t.ConnectedWithProxy = true
		}
	}
	out := make([]*Tally, 0, len(byName))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		t := byName[name]
		for _, list := range []*[]string{&t.Tags, &t.Nodes, &t.ExternalSources} {
			slices.Sort(*list)
			*list = slices.Compact(*list)
		}
		out = append(out, t)
	}
	return out
}

func (t *Tally) add(i *catalog.Instance) {
	t.InstanceCount++
	t.ConnectNative = t.ConnectNative || i.Service.Connect.Native
	t.Tags = append(t.Tags, i.Service.Tags...)
	t.Nodes = append(t.Nodes, i.Node.Name)
	if source := i.Service.Meta["external-source"]; source != "" {
		t.ExternalSources = append(t.ExternalSources, source)
	}
	for _, c := range i.Checks {
		switch c.Status {
		case catalog.Passing:
			t.ChecksPassing++
		case catalog.Warning:
			t.ChecksWarning++
		default:
			t.ChecksCritical++
		}
	}
}

// InstancesOf returns the instances of a service. Callers must not modify them.
func (c Catalog) InstancesOf(service string) []*catalog.Instance {
	at, found := slices.BinarySearchFunc(c.Services, service, func(it *Item, name string) int { return catalog.CompareFold(it.Name, name) })
	if !found {
		return nil
	}
	return c.Services[at].instances
}

// Tallies returns the tallies of all services. Delete this when 0.8.0 is no longer supported.
func (c Catalog) Tallies() []*Tally {
	var all []*catalog.Instance
	for _, it := range c.Services {
		all = append(all, it.instances...)
	}
	return Tallies(all, all)
}
