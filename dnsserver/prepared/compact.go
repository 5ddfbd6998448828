package prepared

import (
	"hash/maphash"
	"maps"
	"reflect"

	"consul.internal/model/catalog"
)

// compacted returns a with one copy of everything that it has several times. A decoded reply has each instance once for each list, and
// each instance has its own node and metadata. For a large service, that takes four times the memory.
func (a Answer) compacted() Answer {
	const few = 64
	if len(a.Instances) < few {
		return a
	}
	instances, nodes := map[instanceID]*catalog.Instance{}, map[string]*catalog.Node{}
	metadata := sharedMaps{maphash.MakeSeed(), map[uint64]map[string]string{}}
	one := func(i *catalog.Instance) *catalog.Instance {
		if known := instances[idOf(i)]; reflect.DeepEqual(known, i) {
			return known
		}
		if !reflect.DeepEqual(nodes[i.Node.Name], i.Node) {
			nodes[i.Node.Name] = new(*i.Node)
			nodes[i.Node.Name].Meta = metadata.share(i.Node.Meta)
		}
		i = new(*i)
		i.Node, i.Service = nodes[i.Node.Name], new(*i.Service)
		i.Service.Meta = metadata.share(i.Service.Meta)
		instances[idOf(i)] = i
		return i
	}
	return a.mapLists(func(list []*catalog.Instance, _ bool) []*catalog.Instance {
		shared := make([]*catalog.Instance, len(list))
		for n, i := range list {
			shared[n] = one(i)
		}
		return shared
	})
}

// sharedMaps remembers maps by the sum of the hashes of their entries.
type sharedMaps struct {
	seed  maphash.Seed
	known map[uint64]map[string]string
}

// share returns an earlier map that equals m, or else m.
func (s *sharedMaps) share(m map[string]string) map[string]string {
	if len(m) == 0 {
		return m
	}
	var sum uint64
	for k, v := range m {
		sum += maphash.Comparable(s.seed, [2]string{k, v})
	}
	if maps.Equal(s.known[sum], m) {
		return s.known[sum]
	}
	s.known[sum] = m
	return m
}
