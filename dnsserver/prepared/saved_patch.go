package prepared

import (
	"cmp"
	"encoding/binary"
	"errors"
	"reflect"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/view"
)

// patchHead is the size of the length and the checksum before the patches of one write.
const patchHead = 4 + 4

var errBadPatch = errors.New("the file of cached query results is damaged: a change does not fit; it is replaced by new results")

// patch is the change of one result. It costs in proportion to the instances that differ from the previous result in the file.
type patch struct {
	Result  savedResult `cbor:"r"`           // without its instances; see skeleton
	Lengths []int       `cbor:"l,omitempty"` // of the result's lists
	Spans   []span      `cbor:"s,omitempty"` // the instances of all lists
	Emptied bool        `cbor:"e,omitempty"` // Result is a tombstone
}

// span is a new instance, or some consecutive ones of the previous result's held.
type span struct {
	New   *catalog.Instance `cbor:"n,omitempty"`
	From  int               `cbor:"f,omitempty"`
	Count int               `cbor:"c,omitempty"`
}

type instanceID struct{ node, service string }

func idOf(i *catalog.Instance) instanceID { return instanceID{i.Node.Name, i.Service.ID} }

// mapLists returns a copy of a in which f has replaced each list of instances, in the order of held. isOrdered says that the order of
// the list matters.
func (a Answer) mapLists(f func(list []*catalog.Instance, isOrdered bool) []*catalog.Instance) Answer {
	a.Instances = f(a.Instances, a.Sorted)
	if a.Candidates == nil {
		return a
	}
	a.Candidates = new(*a.Candidates)
	a.Candidates.Sites = slices.Clone(a.Candidates.Sites)
	for n := range a.Candidates.Sites {
		site := &a.Candidates.Sites[n]
		site.Instances, site.Failing = f(site.Instances, a.Candidates.Sorted && n == 0), slices.Clone(site.Failing)
		failing := make([]*catalog.Instance, len(site.Failing))
		for k := range failing {
			failing[k] = site.Failing[k].Instance
		}
		failing = append(f(failing, true), make([]*catalog.Instance, len(failing))...) // f may return fewer
		for k := range site.Failing {
			site.Failing[k].Instance = failing[k]
		}
	}
	return a
}

// unshuffled returns a with its shuffled lists in a fixed order, so that two results of a query can be compared.
func (a Answer) unshuffled() Answer {
	return a.mapLists(func(list []*catalog.Instance, isOrdered bool) []*catalog.Instance {
		if isOrdered {
			return list
		}
		return slices.SortedFunc(slices.Values(list), func(x, y *catalog.Instance) int {
			return cmp.Or(cmp.Compare(x.Node.Name, y.Node.Name), cmp.Compare(x.Service.ID, y.Service.ID))
		})
	})
}

// skeleton returns a without its instances, and the lengths of its lists.
func (a Answer) skeleton() (_ Answer, lengths []int) {
	bare := a.mapLists(func(list []*catalog.Instance, _ bool) []*catalog.Instance {
		lengths = append(lengths, len(list))
		return nil
	})
	return bare, lengths
}

// newPatch returns the patch from old to now, which are both unshuffled. ok is false if they differ only in their positions, their
// ages and the output of checks. No answer depends on those, so the file keeps the old result.
func newPatch(old, now savedResult) (_ patch, ok bool) {
	p, before := patch{Result: now}, old.Answer.held()
	p.Result.Answer, p.Lengths = now.Answer.skeleton()
	at := make(map[instanceID]int, len(before))
	for n, i := range slices.Backward(before) {
		at[idOf(i)] = n
	}
	next := 0 // the old instance that would continue the last span
	for _, i := range now.Answer.held() {
		if next >= len(before) || idOf(before[next]) != idOf(i) {
			if n, known := at[idOf(i)]; known {
				next = n
			}
		}
		switch last := len(p.Spans) - 1; {
		case next >= len(before) || !view.SameButOutput(before[next], i):
			p.Spans = append(p.Spans, span{New: i})
			continue
		case last >= 0 && p.Spans[last].New == nil && p.Spans[last].From+p.Spans[last].Count == next:
			p.Spans[last].Count++
		default:
			p.Spans = append(p.Spans, span{From: next, Count: 1})
		}
		next++
	}
	was, lengths := old.Answer.skeleton()
	sameLists := slices.Equal(p.Lengths, lengths) && slices.Equal(p.Spans, []span{{Count: len(before)}})
	return p, !sameLists || !reflect.DeepEqual(was.timeless(), p.Result.Answer.timeless())
}

// timeless returns the fields of a skeleton that are saved, and that do not change with each write to the service.
func (a Answer) timeless() Answer {
	r := a.Result
	r.Stale, r.Parent, r.Reasons = false, false, nil
	return Answer{
		Result: r, Sorted: a.Sorted, Lasts: a.Lasts, Cluster: a.Cluster,
		Applied: query.Position{Cluster: a.Applied.Cluster}, Remote: query.Position{Cluster: a.Remote.Cluster},
	}
}

// encodePatches returns the patches of one write as one record, so that a crash can damage only the last record of a file.
func encodePatches(patches []patch) ([]byte, error) {
	raw, err := cbor.Marshal(patches)
	head := binary.LittleEndian.AppendUint32(nil, uint32(len(raw)))
	return append(binary.LittleEndian.AppendUint32(head, checksum(raw)), raw...), err
}

// applyPatches returns list with the patches in data. It ignores an incomplete last record, which a crash has interrupted.
func applyPatches(dec cbor.DecMode, list []savedResult, data []byte) ([]savedResult, error) {
	for len(data) >= patchHead {
		size, sum := uint64(binary.LittleEndian.Uint32(data)), binary.LittleEndian.Uint32(data[4:])
		if data = data[patchHead:]; size > uint64(len(data)) || (size == 0 && !slices.ContainsFunc(data, func(b byte) bool { return b != 0 })) {
			break
		}
		raw := data[:size]
		if data = data[size:]; checksum(raw) != sum && len(data) == 0 {
			break
		}
		var patches []patch
		if checksum(raw) != sum || dec.Unmarshal(raw, &patches) != nil {
			return nil, errBadPatch
		}
		for _, p := range patches {
			var ok bool
			if list, ok = p.apply(list); !ok || p.Result.Name == "" {
				return nil, errBadPatch
			}
		}
	}
	return list, nil
}

// apply returns list with the patched result in front. ok is false if the patch does not fit.
func (p *patch) apply(list []savedResult) (_ []savedResult, ok bool) {
	var before, all []*catalog.Instance
	isPatched := func(s savedResult) bool { return s.Name == p.Result.Name && s.Datacenter == p.Result.Datacenter }
	for n := range list {
		if list[n].Emptied = slices.DeleteFunc(list[n].Emptied, isPatched); isPatched(list[n]) {
			before = list[n].Answer.held()
		}
	}
	list = slices.DeleteFunc(list, func(s savedResult) bool { return isPatched(s) || (s.Name == "" && len(s.Emptied) == 0) })
	if p.Emptied {
		return append(list, savedResult{Owner: p.Result.Owner, Emptied: []savedResult{p.Result}}), true
	}
	for _, s := range p.Spans {
		if s.From < 0 || s.Count < 0 || s.From > len(before) || s.Count > len(before)-s.From || len(all) > maxFile/64 {
			return nil, false
		}
		if all = append(all, before[s.From:s.From+s.Count]...); s.New != nil {
			all = append(all, s.New)
		}
	}
	lengths, ok := p.Lengths, true
	p.Result.Answer = p.Result.Answer.mapLists(func([]*catalog.Instance, bool) (next []*catalog.Instance) {
		if ok = ok && len(lengths) > 0 && lengths[0] >= 0 && lengths[0] <= len(all); ok {
			next, all, lengths = slices.Clip(all[:lengths[0]]), all[lengths[0]:], lengths[1:]
		}
		return next
	})
	return slices.Insert(list, 0, p.Result), ok
}
