package dnszone

import "slices"

// Patch turns one version of a zone into another.
type Patch struct {
	Head Head
	Base uint64 `cbor:",omitempty"` // Sum of the version to patch; if 0, the patch replaces the whole zone
	Sum  uint64 // the Sum of the patched zone
	Sets []*Set `cbor:",omitempty"`
}

// PatchFrom returns the patch that turns an old version, which may be nil, into z.
func (z *Zone) PatchFrom(old *Zone) *Patch {
	p := &Patch{Head: z.Head, Base: old.Sum(), Sum: z.sum}
	z.Changes(old, func(was, now *Set) {
		if now == nil {
			now = &Set{Name: was.Name, Type: was.Type, Datacenter: was.Datacenter}
		}
		p.Sets = append(p.Sets, now)
	})
	return p
}

// Valid reports whether a patch from another process can be applied safely.
func (p *Patch) Valid() bool {
	return p != nil && p.Head.Name != "" && !slices.ContainsFunc(p.Sets, func(s *Set) bool { return s == nil || !Within(s.Name, p.Head.Name) })
}

// PartSize is the approximate size in bytes of the parts that Patch.Parts returns. A part fits into any message or log entry.
const PartSize = 256 << 10

// Parts splits p into one or more parts of about PartSize. Each part repeats Head, Base and Sum.
func (p *Patch) Parts() []*Patch {
	const framing = 24 // encoding overhead per set, in bytes
	var parts []*Patch
	for rest := p.Sets; len(rest) > 0 || parts == nil; {
		n := 0
		for size := 0; n < len(rest) && size < PartSize; n++ {
			size += framing + rest[n].Size()
		}
		parts, rest = append(parts, &Patch{p.Head, p.Base, p.Sum, rest[:n:n]}), rest[n:]
	}
	return parts
}

// Join is the inverse of Parts. It needs at least one part.
func Join(parts []*Patch) *Patch {
	whole := *parts[len(parts)-1]
	if len(parts) > 1 {
		whole.Sets = nil
		for _, p := range parts {
			whole.Sets = append(whole.Sets, p.Sets...)
		}
	}
	return &whole
}
