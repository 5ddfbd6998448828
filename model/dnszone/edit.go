package dnszone

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
)

// Editor collects the changes of one write to a zone. Finish checks the changes together, so their order matters only within a set.
// The methods copy the sets that are passed in. A returned set or slice is valid until the next change to the same DNS name.
type Editor struct {
	base     *Zone
	name     string
	settings Settings
	changed  map[string][]*Set // all sets of the names that were touched
	sizes    map[*Set]int      // the Size of each set that the editor owns and may change in place
	restores bool
	touched  bool
	least    uint32 // lower bound for the new serial, or 0
}

// Edit begins a write to a zone.
func (z *Zone) Edit() *Editor {
	return &Editor{base: z, name: z.Name, settings: z.Settings, changed: map[string][]*Set{}, sizes: map[*Set]int{}}
}

// Create begins the write that creates a zone.
func Create(name string) (*Editor, error) {
	name, err := ParseZoneName(name)
	if err != nil {
		return nil, err
	}
	return &Editor{name: name, changed: map[string][]*Set{}, sizes: map[*Set]int{}}, nil
}

// ParseZoneName is ParseName for the name of a new zone.
func ParseZoneName(text string) (string, error) {
	name, err := ParseName(text)
	switch {
	case err != nil:
		return "", err
	case name == ".":
		return "", fault.Newf(fault.Invalid, "the root cannot be a DNS zone, because it would hide all names of the recursors")
	case slices.Contains(dns.SplitDomainName(name), "*"):
		return "", fault.Newf(fault.Invalid, "the name of DNS zone %s has an asterisk: a wildcard is a record within a zone", Display(name))
	}
	return name, nil
}

func (e *Editor) Name() string { return e.name }

// Base returns the zone before the write, or nil if the write creates it.
func (e *Editor) Base() *Zone { return e.base }

// Configure replaces the settings.
func (e *Editor) Configure(s Settings) { e.settings = s }

// Restore marks the write as a restore of previously stored records. Finish then ignores the errors of Zone.CheckNew.
func (e *Editor) Restore() { e.restores = true }

// Touch makes the write count as a change, even if it does not modify the zone.
func (e *Editor) Touch() { e.touched = true }

// RaiseSerial sets a lower bound for the zone's new serial. The bound applies only if the write changes the zone. 0 has no effect.
func (e *Editor) RaiseSerial(serial uint32) { e.least = latest(e.least, serial) }

// At is like Zone.At, but includes the changes made so far.
func (e *Editor) At(name string) []*Set {
	if sets, ok := e.changed[name]; ok {
		return sets
	}
	return e.base.At(name)
}

// Get is like Zone.Get, but includes the changes made so far.
func (e *Editor) Get(k Key) *Set { return find(e.At(k.Name), k) }

// Put replaces a set. A set without data is deleted.
func (e *Editor) Put(s *Set) {
	if len(s.Data) == 0 {
		e.Delete(s.Key())
		return
	}
	own := *s
	own.Data = slices.Clone(s.Data)
	slices.SortStableFunc(own.Data, s.Type.compare)
	own.Data = slices.CompactFunc(own.Data, func(a, b Data) bool { return s.Type.compare(a, b) == 0 })
	if s.Type == ALIAS {
		own.TTL = 0
	}
	e.Delete(s.Key())
	e.changed[s.Name], e.sizes[&own] = append(e.changed[s.Name], &own), own.Size()
}

// Add adds the records of s to the set with the same key, which takes the TTL of s. A generated set is replaced instead.
func (e *Editor) Add(s *Set) {
	if old := e.Get(s.Key()); old == nil || old.Generated {
		e.Put(s)
	} else {
		e.extend(s)
	}
}

// extend is like Add, but keeps generated records. The set must exist.
func (e *Editor) extend(s *Set) {
	own := e.own(s.Key())
	if own.Generated = false; s.Type != ALIAS {
		own.TTL = s.TTL
	}
	for _, d := range slices.SortedStableFunc(slices.Values(s.Data), s.Type.compare) { // sorted, so inserts shift only old records
		if at, found := slices.BinarySearchFunc(own.Data, d, s.Type.compare); !found {
			own.Data = slices.Insert(own.Data, at, d)
			e.sizes[own] += d.size()
		}
	}
}

// Remove deletes the records in s from the zone, if they exist.
func (e *Editor) Remove(s *Set) {
	if e.Get(s.Key()) == nil {
		return
	}
	own := e.own(s.Key())
	for _, d := range s.Data {
		if at, found := slices.BinarySearchFunc(own.Data, d, s.Type.compare); found {
			e.sizes[own] -= own.Data[at].size()
			own.Data = slices.Delete(own.Data, at, at+1)
		}
	}
	if len(own.Data) == 0 {
		e.Delete(s.Key())
	}
}

func (e *Editor) Delete(k Key) {
	sets, touched := e.changed[k.Name]
	if !touched {
		sets = slices.Clone(e.base.At(k.Name))
	}
	if old := find(sets, k); old != nil {
		at := slices.Index(sets, old)
		sets = slices.Delete(sets, at, at+1)
		delete(e.sizes, old)
	}
	e.changed[k.Name] = sets
}

// own returns the editor's mutable copy of an existing set. It copies each set only once, so that many changes to one set do not
// take quadratic time.
func (e *Editor) own(k Key) *Set {
	s := e.Get(k)
	if _, ok := e.sizes[s]; !ok {
		e.Put(s)
		s = e.Get(k)
	}
	return s
}

// Stamp holds the values that the server supplies for a write to a zone.
type Stamp struct {
	Index  uint64 // above the ModifyIndex of every zone that this datacenter has written
	Now    time.Time
	Domain string // the agent's DNS domain, for generated SOA and NS records
}

// Finish checks the changes, and returns them as a patch, together with the patched zone. The patch is nil if nothing changes. An
// error about a set is a *SetError.
func (e *Editor) Finish(at Stamp) (*Patch, *Zone, error) {
	settings, err := e.settings.normalized()
	if err != nil {
		return nil, nil, err
	}
	if err := cmp.Or(e.checkSecondary(settings), e.checkForwarded(settings)); err != nil {
		return nil, nil, err
	}
	head := Head{Name: e.name, CreateIndex: at.Index, ModifyIndex: at.Index}
	if e.base != nil {
		head = e.base.Head
		head.ModifyIndex = max(at.Index, head.ModifyIndex+1)
	}
	head.Settings = settings
	given, err := e.completeApex(at.Domain)
	if err != nil {
		return nil, nil, err
	}
	p := &Patch{Base: e.base.Sum()}
	names := slices.Sorted(maps.Keys(e.changed))
	for _, name := range names {
		if err := e.checkName(name); err != nil {
			return nil, nil, err
		}
		p.Sets = e.appendChanges(p.Sets, name, head.ModifyIndex)
	}
	unchanged := e.base != nil && !e.touched && len(p.Sets) == 0 && settings.Same(e.base.Settings)
	if unchanged && !Later(given, head.Serial) {
		return nil, e.base, nil
	}
	head.Serial, head.Changed = nextSerial(head.Serial, at.Now, given, e.least), at.Now.Unix()
	e.keepSerial(&head, given, at.Now)
	next := e.base.with(head, p.Sets)
	if err := next.checkLoops(p.Sets); err != nil && settings.Type() != Secondary { // a copied zone may have loops
		return nil, nil, err
	}
	for _, s := range p.Sets {
		if err := next.CheckNew(s, e.base.Get(s.Key())); err != nil && !e.restores {
			return nil, nil, err
		}
	}
	p.Head, p.Sum = head, next.sum
	return p, next, nil
}

// Restamp returns the results of Finish for a later Stamp.Index, without checking the changes again.
func (e *Editor) Restamp(p *Patch, index uint64) (*Patch, *Zone) {
	later := &Patch{Head: p.Head, Base: p.Base, Sets: slices.Clone(p.Sets)}
	later.Head.ModifyIndex = max(index, p.Head.ModifyIndex)
	if e.base == nil {
		later.Head.CreateIndex = later.Head.ModifyIndex
	}
	for i, s := range p.Sets {
		if len(s.Data) > 0 {
			later.Sets[i] = new(*s)
			later.Sets[i].ModifyIndex = later.Head.ModifyIndex
		}
	}
	next := e.base.with(later.Head, later.Sets)
	later.Sum = next.sum
	return later, next
}

func (e *Editor) appendChanges(out []*Set, name string, index uint64) []*Set {
	old, now := e.base.At(name), e.changed[name]
	for _, s := range old {
		if find(now, s.Key()) == nil {
			out = append(out, &Set{Name: s.Name, Type: s.Type, Datacenter: s.Datacenter})
		}
	}
	for _, s := range now {
		if !s.Same(find(old, s.Key())) {
			stamped := *s
			stamped.ModifyIndex = index
			out = append(out, &stamped)
		}
	}
	return out
}

// completeApex generates the SOA and NS records if the zone lacks them. It returns the serial of a supplied SOA record, and zeroes
// the serial in that record.
func (e *Editor) completeApex(domain string) (serial uint32, err error) {
	const ttl, negativeTTL = 3600, 10
	h := func(t Type) dns.RR_Header { return dns.RR_Header{Name: e.name, Rrtype: uint16(t), Ttl: ttl} }
	for _, rr := range []dns.RR{
		&dns.SOA{Hdr: h(SOA), Ns: "ns." + domain, Mbox: "hostmaster." + domain, Refresh: 3600, Retry: 600, Expire: 1209600, Minttl: negativeTTL},
		&dns.NS{Hdr: h(NS), Ns: "ns." + domain},
	} {
		generated, err := SetOf(rr)
		if err != nil {
			return 0, err
		}
		if generated.Generated = true; e.Get(generated.Key()) == nil {
			e.Put(generated)
		}
	}
	const numbers = 20 // SOA data ends with five 32-bit numbers; the serial is the first
	soa := *e.Get(Key{Name: e.name, Type: SOA})
	if d := soa.Data[0]; len(soa.Data) == 1 && len(d) > numbers {
		serial = binary.BigEndian.Uint32(d[len(d)-numbers:])
		soa.Data = []Data{slices.Concat(d[:len(d)-numbers], make(Data, 4), d[len(d)-numbers+4:])}
		e.Put(&soa)
	}
	return serial, nil
}
