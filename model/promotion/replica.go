package promotion

import "slices"

// Kind is a kind of object that secondary datacenters replicate. The values are stored, and sent between datacenters.
type Kind string

const (
	Token       Kind = "token"
	Policy      Kind = "policy"
	Role        Kind = "role"
	ConfigEntry Kind = "config-entry"
	Zone        Kind = "dns-zone"
	TSIGKey     Kind = "tsig-key"
)

// Kinds is an immutable set of kinds.
type Kinds []Kind

func (ks Kinds) Has(kind Kind) bool { return slices.Contains(ks, kind) }

// With returns the union of ks and more.
func (ks Kinds) With(more ...Kind) Kinds { return slices.Concat(ks, Kinds(more).Without(ks...)) }

func (ks Kinds) Without(some ...Kind) (rest Kinds) {
	for _, kind := range ks {
		if !slices.Contains(some, kind) {
			rest = append(rest, kind)
		}
	}
	return rest
}

// maxReports limits the number of files in Replica.Saved. The server's log still names every file.
const maxReports = 16

// Replica is a datacenter's stored state of replication from the primary. It is replaced as a whole. Data written by release 0.3.0
// has the zero Replica, and counts as completely replicated.
type Replica struct {
	// Cluster is the raft cluster ID from the primary's last reply, or "" if unknown.
	Cluster string `cbor:",omitempty" level:"8"`
	// Missing lists the kinds of objects that the primary may have, but that were never replicated to this datacenter.
	Missing Kinds `cbor:",omitempty" level:"8"`

	// Unsaved lists the kinds of objects whose local copies come from an earlier primary. Before replication overwrites these
	// copies, their differences from the current primary are saved to a file.
	Unsaved Kinds `cbor:",omitempty" level:"8"`
	// Earlier is the Term of the primary that the Unsaved kinds come from. It is zero if unknown, or if they come from several
	// primaries.
	Earlier Term `cbor:",omitzero" level:"8"`
	// EarlierZones is set while the DNS zones are no longer Unsaved, but some may still come from an earlier primary.
	EarlierZones bool `cbor:",omitempty" level:"8"`
	// Saved describes the files with unreplicated changes. It is cleared when an operator accepts the loss of the changes.
	Saved []SavedChanges `cbor:",omitempty" level:"8"`

	// HandedOver is set in a promoted datacenter. It lists the former primaries, by Term, from which no change was lost: each
	// passed all its changes on to this datacenter, directly or through the primaries in between.
	HandedOver []Term `cbor:",omitempty" level:"8"`
}

// Term identifies a period in which one cluster was the primary. It is not a raft term.
type Term struct {
	Cluster  string `cbor:",omitempty" level:"8"`
	Promoted int64  `cbor:",omitempty" level:"8"` // Time of the promotion that began the term, or 0
}

// Change records that the primary has changed. Its arguments are the new primary's raft cluster ID (or ""), the kinds of objects
// that this datacenter holds, and the promotion of the previous primary.
func (r *Replica) Change(cluster string, held Kinds, last Promotion) {
	switch {
	case r.Cluster == "" && len(r.Unsaved) > 0: // nothing was replicated in the ended term, so keep Earlier
	case r.Cluster == "" || len(r.Unsaved) > 0:
		r.Earlier = Term{}
	default:
		r.Earlier = Term{r.Cluster, last.Time}
	}
	r.Cluster, r.Unsaved, r.HandedOver = cluster, held, nil
}

// Report adds saved to r.Saved, replacing any entry for the same file.
func (r *Replica) Report(saved SavedChanges) {
	others := slices.DeleteFunc(slices.Clone(r.Saved), saved.SameFile)
	r.Saved = append(others[max(0, len(others)-maxReports+1):], saved)
}

// SameFile reports whether s and o describe one file.
func (s SavedChanges) SameFile(o SavedChanges) bool { return s.Node == o.Node && s.File == o.File }
