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
	// Earlier is the cluster of that earlier primary, or "" if that is not known or there were several.
	Earlier string `cbor:",omitempty" level:"8"`
	// Saved describes the files with differences, until an operator has accepted their loss.
	Saved []Saved `cbor:",omitempty" level:"8"`

	// HandedOver is set in a promoted datacenter that has got everything from Cluster.
	HandedOver bool `cbor:",omitempty" level:"8"`
}

// Change notes that the primary is now another cluster, whose ID may be "". The datacenter holds objects of the given kinds.
func (r *Replica) Change(cluster string, held Kinds) {
	earlier := r.Cluster
	if len(r.Unsaved) > 0 {
		earlier = ""
	}
	r.Cluster, r.Unsaved, r.Earlier, r.HandedOver = cluster, held, earlier, false
}

// Report adds a file to Saved, or replaces its description.
func (r *Replica) Report(saved Saved) {
	others := slices.DeleteFunc(slices.Clone(r.Saved), saved.SameFile)
	r.Saved = append(others[max(0, len(others)-maxReports+1):], saved)
}

// SameFile reports whether s and o describe one file.
func (s Saved) SameFile(o Saved) bool { return s.Node == o.Node && s.File == o.File }
