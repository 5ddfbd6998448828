package promotion

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

const (
	// MaxHistory is the number of promotions that a datacenter keeps and passes on.
	MaxHistory = 8
	// maxReplaced is the number of former primaries that a promotion names.
	maxReplaced = 64
	// maxField limits the length of a name, an ID or a proof.
	maxField = 256
)

// Promotion makes a datacenter the primary. It is the same in every datacenter.
type Promotion struct {
	Generation uint64 // the last generation that the promoted datacenter knew, plus one
	Time       int64  // Unix milliseconds, by the clock of the promoted datacenter's leader
	Datacenter string
	Replaces   []string // the former primaries, oldest first
	DataID     string   // identifies the data that the promoted datacenter held
	// Cluster is the promoted datacenter's raft cluster ID. It tells apart clusters that use the same datacenter name.
	Cluster string `cbor:",omitempty"`
	// Trial marks a dry run. Other datacenters verify such a promotion, but never adopt it.
	Trial bool `cbor:",omitempty"`
	// Accessor is the accessor ID of the token that requested the promotion. Proof is the result of Sign with that token's secret.
	// Both are empty without ACLs.
	Accessor string `cbor:",omitempty"`
	Proof    []byte `cbor:",omitempty"`
}

// Compare orders promotions by generation, then by time, then by name. The greatest one wins. The zero value is the least.
func (p Promotion) Compare(o Promotion) int {
	return cmp.Or(cmp.Compare(p.Generation, o.Generation), cmp.Compare(p.Time, o.Time), cmp.Compare(p.Datacenter, o.Datacenter))
}

// Names reports whether a datacenter is the promoted one or a former primary.
func (p Promotion) Names(datacenter string) bool {
	return datacenter == p.Datacenter || slices.Contains(p.Replaces, datacenter)
}

// Sign returns an HMAC of p, keyed with a token's secret. This proof does not reveal the secret, and is valid for no other
// promotion.
func (p Promotion) Sign(secret string) []byte {
	return mac(secret, fmt.Sprintf("promotion %d %d %q %q %q %q %t %q",
		p.Generation, p.Time, p.Datacenter, p.Replaces, p.DataID, p.Cluster, p.Trial, p.Accessor))
}

// SignedBy reports whether proof equals p.Sign(secret). An empty secret never matches.
func (p Promotion) SignedBy(secret string, proof []byte) bool {
	return secret != "" && hmac.Equal(proof, p.Sign(secret))
}

// Fingerprint returns a hash of a token's secret. Only holders of the secret can tell which token it identifies.
func Fingerprint(secret string) []byte { return mac(secret, "fingerprint") }

func mac(secret, text string) []byte {
	h := hmac.New(sha256.New, []byte(secret))
	h.Write([]byte(text))
	return h.Sum(nil)
}

// Validate returns an error if p is malformed or too large.
func (p Promotion) Validate() error {
	badName := func(name string) bool {
		return name == "" || len(name) > maxField || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-_") != ""
	}
	switch {
	case p.Generation == 0:
		return fmt.Errorf("the promotion of %.80q has no generation", p.Datacenter)
	case len(p.Replaces) > maxReplaced || max(len(p.DataID), len(p.Cluster), len(p.Accessor), len(p.Proof)) > maxField:
		return fmt.Errorf("the promotion of %.80q is too large", p.Datacenter)
	case badName(p.Datacenter) || slices.ContainsFunc(p.Replaces, badName):
		return fmt.Errorf("the promotion of %.80q has an invalid name of a datacenter", p.Datacenter)
	}
	return nil
}

// History is a sequence of promotions, oldest first.
type History []Promotion

// Last returns the newest promotion, or the zero value.
func (h History) Last() Promotion {
	if len(h) == 0 {
		return Promotion{}
	}
	return h[len(h)-1]
}

// Has reports whether p is one of the promotions.
func (h History) Has(p Promotion) bool {
	return slices.ContainsFunc(h, func(o Promotion) bool { return o.Compare(p) == 0 })
}

// With returns a copy of h with p appended. It drops the oldest promotion if h is full.
func (h History) With(p Promotion) History {
	return append(slices.Clone(h[max(0, len(h)-MaxHistory+1):]), p)
}

// Validate returns an error if h is too long or out of order, or contains a malformed promotion or a dry run.
func (h History) Validate() error {
	if len(h) > MaxHistory {
		return fmt.Errorf("%d promotions are more than the limit of %d", len(h), MaxHistory)
	}
	for i, p := range h {
		if err := p.Validate(); err != nil {
			return err
		}
		if p.Trial || (i > 0 && p.Compare(h[i-1]) <= 0) {
			return fmt.Errorf("the promotion of %s is a dry run, or older than the one before it", p.Datacenter)
		}
	}
	return nil
}

// Replaced returns the list of former primaries for a new Promotion.Replaces. It appends the names in more to those in h, and omits
// the promoted datacenter. If the list is too long, Replaced keeps the newest names and the original primary, which most
// configuration files still name.
func (h History) Replaced(promoted string, more ...string) (names []string) {
	for _, name := range slices.Concat(h.Last().Replaces, more) {
		if name != promoted && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if extra := len(names) - maxReplaced; extra > 0 {
		names = slices.Delete(names, 1, 1+extra)
	}
	return names
}

// Record is what a datacenter stores about promotions. It is replaced as a whole.
type Record struct {
	History History // ends with the last promotion that this datacenter has adopted
	// Overrides lists the primary_datacenter values that servers ignore because of the promotion. A value is dropped once no server
	// is configured with it. If an operator configures that value again later, it takes effect.
	Overrides []string
	// HeldData is the ID of the data that this datacenter held when it adopted the promotion.
	HeldData string
	// WasPrimary marks a former primary, and forces token replication. A former primary holds all tokens, so it must learn when
	// they are deleted.
	WasPrimary bool `cbor:",omitempty"`
	// Base is a digest of the objects that this datacenter held when it was promoted.
	Base Digest `cbor:",omitempty"`
	// Unsaved is set when this datacenter stops being the primary. It is cleared once the unreplicated changes are saved.
	Unsaved bool `cbor:",omitempty"`
	// Saved describes the file with the unreplicated changes. It is cleared when an operator accepts their loss.
	Saved *SavedChanges `cbor:",omitempty"`
}

// SavedChanges describes a file in which a datacenter has saved unreplicated changes, which its new primary lacks.
type SavedChanges struct {
	Node, File string `cbor:",omitempty" level:"6"`
	Changes    int    `cbor:",omitempty" level:"6"`
	Deletions  int    `cbor:",omitempty" level:"6"` // how many of Changes are deletions
	// Copies is set if the datacenter saved the changes as a secondary, not as the former primary. It is never set in a Record.
	Copies bool `cbor:",omitempty" level:"8"`
}

// Last returns the last promotion that this datacenter has adopted, or the zero value. r may be nil.
func (r *Record) Last() Promotion {
	if r == nil {
		return Promotion{}
	}
	return r.History.Last()
}

// InForce returns the promotions that apply to a server with the given primary_datacenter setting. It returns nil if there was no
// promotion, or if an operator has since configured a different primary. r may be nil.
func (r *Record) InForce(configured string) History {
	if r == nil || (configured != r.Last().Datacenter && !slices.Contains(r.Overrides, configured)) {
		return nil
	}
	return r.History
}

// Refusal is the reason why a datacenter rejects a promotion.
type Refusal string

// The values are sent between datacenters.
const (
	NoToken  Refusal = "no-token"
	NoRights Refusal = "no-rights"
	NoCopies Refusal = "no-copies"
	Outdated Refusal = "outdated"
	Unused   Refusal = "unused"
	NoData   Refusal = "no-data" // the promoted datacenter itself has lost its data
)

// Reason returns a description of r for error messages. In the text, "it" is the refusing datacenter.
func (r Refusal) Reason() string {
	switch r {
	case NoToken:
		return "it has no valid global token with the promoting token's secret"
	case NoRights:
		return "the promoting token lacks acl:write or operator:write there, or is blocked"
	case NoCopies:
		return "it cannot verify the promoting token without acl.enable_token_replication"
	case Unused:
		return "it knows another cluster under the promoted datacenter's name"
	case NoData:
		return "it has lost the data with which it was promoted"
	case Outdated:
		return "some of its servers run an earlier release"
	}
	return "it gives a reason of a later release"
}
