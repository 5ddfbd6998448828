package trust

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"consul.internal/internal/fault"
)

// Role is the role that an invitation assigns to a machine.
type Role string

const (
	Client        Role = "client"
	Server        Role = "server"
	NewDatacenter Role = "new-datacenter" // the first server of a datacenter
	NewBranch     Role = "branch"         // the first server of a branch
)

// FoundsSite reports whether the role is that of a site's first server.
func (r Role) FoundsSite() bool { return r == NewDatacenter || r == NewBranch }

// Invitation is the stored part of an invitation. Its uses are counted in the records of machines, so a restore cannot undo them.
type Invitation struct {
	Hash     string // of the secret
	Role     Role
	Site     Site     // that the machine joins or founds
	IssuedBy string   // the ID of the site that takes the invitation
	Node     string   `json:",omitempty"` // the only name that may enrol; it may be in the catalog already
	Services []string `json:",omitempty"`
	Uses     int      // the most machines that may enrol
	Expires  time.Time
	Created  time.Time `json:",omitzero"` // zero if release 0.7.0 or earlier has created it
	// Used is set only in lists, and counts revoked machines too.
	Used int `json:",omitempty" cbor:",omitempty"`
}

// HashOf returns the hash of an invitation's secret.
func HashOf(secret []byte) string {
	sum := sha256.Sum256(secret)
	return hex.EncodeToString(sum[:])
}

// ID returns the invitation's public identifier, which is used in commands and logs.
func (i *Invitation) ID() string { return i.Hash[:min(len(i.Hash), 12)] }

// Validate returns an error if a field of the invitation is invalid.
func (i *Invitation) Validate() error {
	switch {
	case i.Role != Client && i.Role != Server && !i.Role.FoundsSite():
		return fault.Newf(fault.Invalid, "the role %.40q is unknown: use client, server, new-datacenter or branch", i.Role)
	case i.Uses < 1 || i.Uses > MaxClients:
		return fault.Newf(fault.Invalid, "an invitation cannot have %d uses: give 1 to %d", i.Uses, MaxClients)
	case i.Uses > 1 && (i.Role != Client || i.Node != ""):
		return fault.Newf(fault.Invalid, "only an invitation for client agents of any name can be used several times: create one for each machine")
	case i.Node != "" && CheckName(i.Node) != nil:
		return CheckName(i.Node)
	}
	return cmp.Or(CheckDatacenter(i.Site.Datacenter), CheckServices(i.Services))
}

// Usage summarizes the machines that enrolled with one invitation.
type Usage struct {
	Machines  int
	Cancelled bool // by a command, or by a revocation without Machine.KeepsInvitation
}

// Usages returns the usage of all invitations, by their IDs.
func (l *Ledger) Usages() map[string]Usage {
	all := map[string]Usage{}
	for id := range l.Cancelled {
		all[id] = Usage{Cancelled: true}
	}
	for m := range l.Machines() {
		all[m.Invitation] = all[m.Invitation].with(m)
	}
	return all
}

// UsagesOf is like Usages, but only for the given invitations.
// The size of its result does not depend on how many invitations have been used up.
func (l *Ledger) UsagesOf(invitations ...*Invitation) map[string]Usage {
	some := map[string]Usage{}
	for _, i := range invitations {
		_, cancelled := l.Cancelled[i.ID()]
		some[i.ID()] = Usage{Cancelled: cancelled}
	}
	for m := range l.Machines() {
		if u, wanted := some[m.Invitation]; wanted {
			some[m.Invitation] = u.with(m)
		}
	}
	return some
}

func (u Usage) with(m *Machine) Usage {
	return Usage{u.Machines + 1, u.Cancelled || (!m.Revoked.IsZero() && !m.KeepsInvitation)}
}

// Refusal returns the reason why no further machine can enrol, or nil. For an invitation that is no longer stored, only Hash is set.
func (i *Invitation) Refusal(u Usage, now time.Time) error {
	var cause string
	switch {
	case u.Cancelled:
		cause = "was cancelled"
	case i.Uses == 0 && u.Machines == 0:
		cause = "is not known: it has expired, or a restore has removed it"
	case u.Machines >= i.Uses:
		cause = "has been used"
	case !now.Before(i.Expires):
		cause = "expired at " + i.Expires.Format(time.RFC3339)
	default:
		return nil
	}
	return fault.Newf(fault.Denied, `invitation %s %s; create a new one with "consul invite"`, i.ID(), cause)
}

// Code is the content of the string that an operator carries to the new machine.
type Code struct {
	Secret     []byte
	Root       string   // the KeyID of the newest root
	Datacenter string   // whose servers take the invitation
	Servers    []string // their server ports, as host:port
}

const (
	codePrefix = "consul1-"
	secretSize = 20
)

// NewSecret returns the secret for a Code.
func NewSecret() []byte { return random(secretSize) }

// ID returns the ID of the invitation.
func (c *Code) ID() string { return (&Invitation{Hash: HashOf(c.Secret)}).ID() }

// Encode returns the code as a string, which contains the secret.
// The method is not called String, so that the secret is not logged by accident.
func (c *Code) Encode() string {
	b := append(slices.Clone(c.Secret), strings.Join(append([]string{c.Root, c.Datacenter}, c.Servers...), " ")...)
	return codePrefix + base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}

// maxCodeLines is the number of lines over which a code may be wrapped if other text surrounds it.
const maxCodeLines = 200

// ParseCode reverses Encode. It ignores the line breaks and quotes that mail programs and editors add, and text around the code,
// such as the other lines of "consul invite". The checksum tells where the code ends.
func ParseCode(text string) (*Code, error) {
	code, err := parseBareCode(text)
	if err == nil {
		return code, nil
	}
	for _, rest := range strings.Split(text, codePrefix)[1:] {
		var found *Code
		words := strings.Fields(rest)
		for n := 1; found == nil && n <= min(len(words), maxCodeLines); n++ {
			found, err = parseBareCode(codePrefix + strings.Join(words[:n], ""))
		}
		if found != nil && code != nil && found.ID() != code.ID() {
			return nil, fault.Newf(fault.Invalid, "the text contains several invitations: keep only one")
		}
		code = cmp.Or(found, code)
	}
	if code == nil {
		return nil, err
	}
	return code, nil
}

func parseBareCode(text string) (*Code, error) {
	text, ok := strings.CutPrefix(strings.Trim(strings.Join(strings.Fields(text), ""), "\ufeff\"'`"), codePrefix)
	if !ok {
		return nil, fault.Newf(fault.Invalid, `this is not an invitation: copy the line of "consul invite" that begins with %s`, codePrefix)
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	var fields []string
	if end := len(b) - crc32.Size; err == nil && end > secretSize && binary.BigEndian.Uint32(b[end:]) == crc32.ChecksumIEEE(b[:end]) {
		fields = strings.Fields(string(b[secretSize:end]))
	}
	if len(fields) < 3 {
		return nil, fault.Newf(fault.Invalid, "the invitation is cut short or mistyped: copy the whole line again")
	}
	return &Code{Secret: b[:secretSize], Root: fields[0], Datacenter: fields[1], Servers: fields[2:]}, nil
}
