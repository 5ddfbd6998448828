package promotion

import "slices"

// Kind is a kind of object that secondary datacenters copy. The values are stored, and sent between datacenters.
type Kind string

// The kinds of objects.
const (
	Token       Kind = "token"
	Policy      Kind = "policy"
	Role        Kind = "role"
	ConfigEntry Kind = "config-entry"
	Zone        Kind = "dns-zone"
	TSIGKey     Kind = "tsig-key"
)

// Kinds is a set of kinds. Its methods never change it.
type Kinds []Kind

// Has reports whether kind is in the set.
func (ks Kinds) Has(kind Kind) bool { return slices.Contains(ks, kind) }

// With returns the set with more kinds.
func (ks Kinds) With(more ...Kind) Kinds { return slices.Concat(ks, Kinds(more).Without(ks...)) }

// Without returns the set without some kinds.
func (ks Kinds) Without(some ...Kind) (rest Kinds) {
	for _, kind := range ks {
		if !slices.Contains(some, kind) {
			rest = append(rest, kind)
		}
	}
	return rest
}

// maxReports is the number of files that a Replica names. The log names every file.
const maxReports = 16

// Replica is what a datacenter stores about its copies of the primary's objects. It is replaced as a whole. The zero value
// describes the data of release 0.3.0, which count as complete.
type Replica struct {
	// Cluster is the raft cluster of the primary that has answered last, or "" if that is not known.
	Cluster string `cbor:",omitempty" level:"8"`
	// Missing has the kinds of which the primary has or may have objects, and which were never copied from its data.
	Missing Kinds `cbor:",omitempty" level:"8"`

	// Unsaved has the kinds whose objects come from an earlier primary. Each is compared with the present primary's, and the
	// differences are saved, before it is replaced.
	Unsaved Kinds `cbor:",omitempty" level:"8"`
	// Earlier is the term of that earlier primary. It is zero if that is not known, or if there were several.
	Earlier Term `cbor:",omitzero" level:"8"`
	// Saved describes the files with differences, until an operator has accepted their loss.
	Saved []Saved `cbor:",omitempty" level:"8"`

	// HandedOver has the terms of which a promoted datacenter has got every change, through one planned switch or several in a row.
	HandedOver []Term `cbor:",omitempty" level:"8"`
}

// Term is the time for which one cluster was the primary.
type Term struct {
	Cluster  string `cbor:",omitempty" level:"8"`
	Promoted int64  `cbor:",omitempty" level:"8"` // the Time of the promotion that began it, or 0
}

// Change notes that the term which began with the promotion last has ended. The primary is now the given cluster, whose ID may
// be "". The datacenter holds objects of the given kinds.
func (r *Replica) Change(cluster string, held Kinds, last Promotion) {
	switch {
	case r.Cluster == "" && len(r.Unsaved) > 0: // nothing was copied in that term
	case r.Cluster == "" || len(r.Unsaved) > 0:
		r.Earlier = Term{}
	default:
		r.Earlier = Term{r.Cluster, last.Time}
	}
	r.Cluster, r.Unsaved, r.HandedOver = cluster, held, nil
}

// Report adds a file to Saved, or replaces its description.
func (r *Replica) Report(saved Saved) {
	others := slices.DeleteFunc(slices.Clone(r.Saved), saved.SameFile)
	r.Saved = append(others[max(0, len(others)-maxReports+1):], saved)
}

// SameFile reports whether s and o describe one file.
func (s Saved) SameFile(o Saved) bool { return s.Node == o.Node && s.File == o.File }
