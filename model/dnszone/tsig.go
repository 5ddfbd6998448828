package dnszone

import (
	"cmp"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/internal/fault"
)

// Limits on TSIG keys. All keys must fit into one message between servers.
const (
	MaxKeys     = 1000
	MaxKeyRules = 32   // limits the names, the types and the zones of one key, each separately
	maxKeyNames = 4096 // total characters in the Names and MoreZones of one key
	maxSecret   = 256  // bytes
)

// AnyType in TSIGKey.Types permits all types.
const AnyType = Type(dns.TypeANY)

// TSIGKey lets its holder update or transfer zones (RFC 8945). It is immutable once it is stored.
type TSIGKey struct {
	Name      string // canonical, and unique among the keys of all zones
	Zone      string // "" if the key only signs the messages to the primaries of secondary zones
	Algorithm string // hmac-sha256, hmac-sha384 or hmac-sha512
	Secret    string `cbor:",omitempty" json:",omitempty"` // base64
	// Names lists the names that the key may update. "*.a.example." covers all names below a.example. An empty list allows no
	// updates.
	Names []string `cbor:",omitempty"`
	// Types lists the record types that the key may update. An empty list allows all but SOA and NS, as in BIND.
	Types    []Type `cbor:",omitempty"`
	Transfer bool   `cbor:",omitempty"` // the key may transfer its zones
	// MoreZones are the key's zones after the first.
	MoreZones []string `cbor:",omitempty" json:",omitempty" level:"8"`
}

// Zones returns the zones that the key belongs to.
func (k *TSIGKey) Zones() []string {
	if k.Zone == "" {
		return nil
	}
	return append([]string{k.Zone}, k.MoreZones...)
}

// BelongsTo reports whether a zone is among Zones. The key may be nil.
func (k *TSIGKey) BelongsTo(zone string) bool { return k != nil && slices.Contains(k.Zones(), zone) }

// Extends reports whether k only adds zones to the existing key o, leaving the rights in o's zones unchanged. It is always true if
// o has no zone.
func (k *TSIGKey) Extends(o *TSIGKey) bool {
	if o.Zone == "" {
		return true
	}
	names := slices.DeleteFunc(slices.Clone(k.Names), func(name string) bool { return !o.within(name) })
	keepsZones := !slices.ContainsFunc(o.Zones(), func(zone string) bool { return !k.BelongsTo(zone) })
	sameRights := sameItems(names, o.Names) && sameItems(k.Types, o.Types) && k.Transfer == o.Transfer
	return len(k.Zones()) > len(o.Zones()) && keepsZones && sameRights
}

func sameItems[T cmp.Ordered](a, b []T) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// RefuseZone returns an error if the key does not belong to the given zone.
func (k *TSIGKey) RefuseZone(zone string) error {
	switch {
	case k.BelongsTo(zone):
		return nil
	case k.Zone == "":
		return fault.Newf(fault.Denied, "the key only signs the transfers from the primary of a secondary zone")
	}
	return fault.Newf(fault.Denied, "the key belongs to DNS zone %s", strings.Join(k.Displayed().Zones(), ", "))
}

// WithoutZone returns a copy of the key without the given zone, or nil if no zone remains.
func (k TSIGKey) WithoutZone(zone string) *TSIGKey {
	zones := slices.DeleteFunc(k.Zones(), func(name string) bool { return name == zone })
	if len(zones) == 0 {
		return nil
	}
	k.Zone, k.MoreZones = zones[0], append([]string(nil), zones[1:]...)
	k.Names = slices.DeleteFunc(slices.Clone(k.Names), func(name string) bool { return !k.within(name) })
	return &k
}

func (k *TSIGKey) within(name string) bool {
	return slices.ContainsFunc(k.Zones(), func(zone string) bool { return Within(name, zone) })
}

func (k *TSIGKey) invalid(format string, args ...any) (*TSIGKey, error) {
	return nil, fault.Newf(fault.Invalid, "TSIG key %s: "+format, append([]any{Display(k.Name)}, args...)...)
}

// ForSource validates a key that signs messages to the primaries of a secondary zone. The returned key has only the name, the
// algorithm and the secret.
func (k TSIGKey) ForSource() (*TSIGKey, error) {
	out, err := k.bare()
	if err == nil && out.Secret == "" {
		return out.invalid("the secret is missing")
	}
	return out, err
}

// bare returns a key with only the normalized name, algorithm and secret of k. The secret may be missing.
func (k *TSIGKey) bare() (*TSIGKey, error) {
	name, err := ParseName(k.Name)
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "the name of the TSIG key: %w", err)
	}
	out := &TSIGKey{Name: name, Algorithm: Display(strings.ToLower(cmp.Or(k.Algorithm, dns.HmacSHA256)))}
	secret, err := base64.StdEncoding.DecodeString(k.Secret)
	switch {
	case name == "." || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != "":
		return out.invalid("use only letters, digits, hyphens, underscores and dots in the name")
	case !slices.Contains([]string{dns.HmacSHA256, dns.HmacSHA384, dns.HmacSHA512}, out.Algorithm+"."):
		return out.invalid("the algorithm cannot be %.40q: use hmac-sha256, hmac-sha384 or hmac-sha512", out.Algorithm)
	case err != nil, len(secret) > maxSecret:
		return out.invalid("the secret must be base64, and have %d bytes at most", maxSecret)
	}
	out.Secret = base64.StdEncoding.EncodeToString(secret)
	return out, nil
}

// SameSecret reports whether two normalized keys have the same secret and algorithm. o may be nil.
func (k *TSIGKey) SameSecret(o *TSIGKey) bool {
	return o != nil && k.Algorithm == o.Algorithm && subtle.ConstantTimeCompare([]byte(k.Secret), []byte(o.Secret)) == 1
}

// namesDefault reports whether the key gets all names of its zones, because it has none.
func (k *TSIGKey) namesDefault() bool {
	return k.Zone != "" && len(k.Names) == 0 && (!k.Transfer || len(k.Types) > 0)
}

// CheckGivenNames refuses a key from JSON whose empty list of names would mean all names.
func (k *TSIGKey) CheckGivenNames() error {
	if k.Names != nil && k.namesDefault() {
		return fault.Newf(fault.Invalid, "Names is empty, so the key could update the whole DNS zone: list the names, or leave the field out")
	}
	return nil
}

// Normalized validates a user's key and returns its canonical form. The secret may be missing. Empty Names default to all names in
// the key's zones. A transfer-only key keeps its empty Names.
func (k TSIGKey) Normalized() (*TSIGKey, error) {
	bare, err := k.bare()
	if err != nil {
		return nil, err
	}
	k.Name, k.Algorithm, k.Secret = bare.Name, bare.Algorithm, bare.Secret
	bad := k.invalid
	zones := append([]string{k.Zone}, k.MoreZones...)
	if len(zones) > MaxKeyRules {
		return bad("the limit on the DNS zones of a key is %d", MaxKeyRules)
	}
	for i, text := range zones {
		if zones[i], err = ParseName(text); err != nil {
			return bad("its DNS zone: %w", err)
		}
		if slices.Contains(zones[:i], zones[i]) {
			return bad("DNS zone %s is given twice", Display(zones[i]))
		}
	}
	k.Zone, k.MoreZones = zones[0], append([]string(nil), zones[1:]...)
	if max(len(k.Names), len(k.Types)) > MaxKeyRules {
		return bad("the limit on the names of a key, and on its types, is %d", MaxKeyRules)
	}
	if k.Names = slices.Clone(k.Names); k.namesDefault() {
		for _, zone := range zones {
			k.Names = append(k.Names, zone, "*."+zone)
		}
	}
	for i, text := range k.Names {
		switch k.Names[i], err = ParseName(text); {
		case err != nil:
			return bad("%w", err)
		case !k.within(k.Names[i]):
			return bad("%s is outside the DNS zone %s: write the whole name", Display(k.Names[i]), strings.Join(k.Displayed().Zones(), ", "))
		case strings.Contains(strings.TrimPrefix(k.Names[i], "*."), "*"):
			return bad("%s: an asterisk can only be the whole first label", Display(k.Names[i]))
		}
	}
	if len(strings.Join(slices.Concat(k.Names, k.MoreZones), "")) > maxKeyNames {
		return bad("the limit on the characters in the names of a key is %d", maxKeyNames)
	}
	for _, t := range k.Types {
		if t == ALIAS || t.IsSignature() || (t.IsMeta() && t != AnyType) {
			return bad("an update cannot write records of type %s", t)
		}
	}
	return &k, nil
}

// Covers reports whether a name is among those that the key may update.
func (k *TSIGKey) Covers(name string) bool {
	return slices.ContainsFunc(k.Names, func(pattern string) bool {
		above, wild := strings.CutPrefix(pattern, "*.")
		return name == pattern || (wild && name != above && Within(name, above))
	})
}

// Writes reports whether a type is among those that the key may update.
func (k *TSIGKey) Writes(t Type) bool {
	if len(k.Types) == 0 {
		return t != ALIAS && t != SOA && t != NS
	}
	return t != ALIAS && (slices.Contains(k.Types, t) || slices.Contains(k.Types, AnyType))
}

// Same reports whether two keys are equal. o may be nil.
func (k *TSIGKey) Same(o *TSIGKey) bool {
	return o != nil && k.Secret == o.Secret && k.Sum() == o.Sum()
}

// Sum returns a fingerprint of the key with its secret.
func (k *TSIGKey) Sum() uint64 {
	b := fmt.Appendf(nil, "%q %q %q %q %q %d %t", k.Name, k.Zone, k.Algorithm, k.Secret, k.Names, k.Types, k.Transfer)
	if len(k.MoreZones) > 0 {
		b = fmt.Appendf(b, " %q", k.MoreZones)
	}
	return sumOf(b)
}

// SumOfKeys returns a fingerprint of some keys, which is 0 if there are none.
func SumOfKeys(keys []*TSIGKey) (sum uint64) {
	for _, k := range keys {
		sum += k.Sum()
	}
	return sum
}

// Displayed returns a copy for the HTTP API, whose names lack the final dot.
func (k TSIGKey) Displayed() *TSIGKey {
	names := []string{}
	for _, name := range k.Names {
		names = append(names, Display(name))
	}
	k.MoreZones = slices.Clone(k.MoreZones)
	for i, zone := range k.MoreZones {
		k.MoreZones[i] = Display(zone)
	}
	k.Name, k.Zone, k.Names, k.Types = Display(k.Name), Display(k.Zone), names, append([]Type{}, k.Types...)
	return &k
}

// WithoutSecret returns a copy with an empty Secret, for listing keys.
func (k TSIGKey) WithoutSecret() *TSIGKey {
	k.Secret = ""
	return &k
}

// MaxReceipts is how many receipts the servers keep. At the limit they refuse updates rather than drop an unexpired Receipt.
const MaxReceipts = 100_000

// Receipt records the reply to an UPDATE message, so that a replay of the message changes nothing.
type Receipt struct {
	Message []byte // identifies the message
	Rcode   int    `cbor:",omitempty"`
	Time    int64  // when the leader has handled the message, in Unix seconds
	Expires int64  // when the message's signature becomes too old to accept
}
