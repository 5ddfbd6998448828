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
	Generation uint64 // one more than that of the last promotion that the datacenter knew
	Time       int64  // Unix milliseconds, by the clock of the promoted datacenter's leader
	Datacenter string
	Replaces   []string // the former primaries, oldest first
	DataID     string   // identifies the data that the promoted datacenter held
	Cluster    string   `cbor:",omitempty"` // its raft cluster, which tells it from a second cluster with its name
	// Trial marks the promotion of a dry run, which is verified and never followed.
	Trial bool `cbor:",omitempty"`
	// Accessor names the promoting token, and Proof shows that the author had its secret. Both are empty without ACLs.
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

// Sign returns the proof of p for a token's secret. The proof does not reveal the secret, and fits no other promotion.
func (p Promotion) Sign(secret string) []byte {
	return mac(secret, fmt.Sprintf("promotion %d %d %q %q %q %q %t %q",
		p.Generation, p.Time, p.Datacenter, p.Replaces, p.DataID, p.Cluster, p.Trial, p.Accessor))
}

// SignedBy reports whether proof is the proof of p for a secret.
func (p Promotion) SignedBy(secret string, proof []byte) bool {
	return secret != "" && hmac.Equal(proof, p.Sign(secret))
}

// Fingerprint identifies a token by its secret to those who have that secret.
func Fingerprint(secret string) []byte { return mac(secret, "fingerprint") }

func mac(secret, text string) []byte {
	h := hmac.New(sha256.New, []byte(secret))
	h.Write([]byte(text))
	return h.Sum(nil)
}

// Validate returns an error if p cannot have come from a server.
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

// With returns a history that ends with p, and has dropped the oldest promotion if h is full.
func (h History) With(p Promotion) History {
	return append(slices.Clone(h[max(0, len(h)-MaxHistory+1):]), p)
}

// Validate returns an error if h cannot have come from a server.
func (h History) Validate() error {
	if len(h) > MaxHistory {
		return fmt.Errorf("%d promotions are more than the limit of %d", len(h), MaxHistory)
	}
	for i, p := range h {
		if err := p.Validate(); err != nil {
			return err
		}
		if p.Trial || i > 0 && p.Compare(h[i-1]) <= 0 {
			return fmt.Errorf("the promotion of %s is a dry run, or older than the one before it", p.Datacenter)
		}
	}
	return nil
}

// Replaced returns the former primaries for the promotion of a datacenter: those of h and the given ones. If they are
// too many, it keeps the first, which most files name, and the newest.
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
	History History // ends with the promotion that this datacenter has followed last
	// Overrides has the values of primary_datacenter that the promotion replaces. A value is dropped when no server's
	// files have it any more, so that an operator can return to it by editing the files.
	Overrides []string
	// HeldData identifies the data that this datacenter held when it followed the promotion.
	HeldData string
	// WasPrimary makes this datacenter replicate tokens. It has all of them, and they must not outlive their deletion.
	WasPrimary bool `cbor:",omitempty"`
	// Base has the objects that this datacenter held when it was promoted.
	Base Digest `cbor:",omitempty"`
	// Unsaved is set from the end of this datacenter's time as the primary until it has saved its uncopied changes.
	Unsaved bool `cbor:",omitempty"`
	// Saved describes those changes until an operator has accepted their loss.
	Saved *Saved `cbor:",omitempty"`
}

// Saved says where a datacenter has put the changes that its primary has never copied.
type Saved struct {
	Node, File string `cbor:",omitempty" level:"6"`
	Changes    int    `cbor:",omitempty" level:"6"`
	Deletions  int    `cbor:",omitempty" level:"6"` // how many of the changes
	// Copies is set if the datacenter was no primary. It is never set in a Record.
	Copies bool `cbor:",omitempty" level:"8"`
}

// Last returns the promotion that this datacenter has followed last, or the zero value. r may be nil.
func (r *Record) Last() Promotion {
	if r == nil {
		return Promotion{}
	}
	return r.History.Last()
}

// InForce returns the history for a server whose files name the given primary. It returns nil if there was no promotion,
// or if an operator has named another primary in the files since. r may be nil.
func (r *Record) InForce(configured string) History {
	if r == nil || configured != r.Last().Datacenter && !slices.Contains(r.Overrides, configured) {
		return nil
	}
	return r.History
}

// Refusal is the reason why a datacenter does not follow a promotion.
type Refusal string

// The values are sent between datacenters.
const (
	NoToken  Refusal = "no-token"
	NoRights Refusal = "no-rights"
	NoCopies Refusal = "no-copies"
	Outdated Refusal = "outdated"
	Unused   Refusal = "unused"
	NoData   Refusal = "no-data" // of the promoted datacenter itself
)

// Reason returns the refusal as a clause about the refusing datacenter.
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
