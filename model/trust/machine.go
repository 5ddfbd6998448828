package trust

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"time"

	"consul.internal/internal/fault"
)

const (
	MaxClients = 15_000 // of one datacenter, without revoked ones, so that the list fits into one reply
	// The following limits count revoked machines too, because their records are never deleted.
	maxClientRecords = 200_000 // of one datacenter
	maxServers       = 5_000   // of the federation
	maxBranchServers = 64      // of one branch

	maxServices = 32 // of one invitation
)

// Site is an enrolled datacenter.
type Site struct {
	ID         string // random, so that a new site can take the name of a revoked site
	Datacenter string
	Branch     bool `json:",omitempty"`
}

// Machine is the record of an enrolled agent.
type Machine struct {
	Name       string
	Site       Site
	Server     bool     `json:",omitempty"`
	Key        string   // the KeyID of the machine's key
	Invitation string   `json:",omitempty"` // the ID of the invitation that the machine has used
	Services   []string `json:",omitempty"` // what the invitation let it register; lists show the present rights instead
	Accessors  Tokens
	Epoch      Epoch `json:",omitempty"` // of its site, when the machine was recorded
	Enrolled   time.Time
	Revoked    time.Time `json:",omitzero"`
	// KeepsInvitation is set if the revocation has left the invitation open.
	KeepsInvitation bool `json:",omitempty" cbor:",omitempty"`
}

// ID returns the machine's ID. It includes the site, so that a site cannot claim or revoke the key of another site's machine.
func (m *Machine) ID() string { return m.Site.ID + "." + m.Key }

// HoldsRoot reports whether the machine is a server outside a branch.
func (m *Machine) HoldsRoot() bool { return m.Server && !m.Site.Branch }

var (
	nameForm       = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,127}$`)
	datacenterForm = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,62}$`)
	serviceForm    = regexp.MustCompile(`^[a-z0-9]([a-z0-9_-]{0,62}[a-z0-9])?$`)
	idForm         = regexp.MustCompile(`^[0-9a-f-]{0,64}$`)
)

// CheckName returns an error unless name is a valid machine name.
func CheckName(name string) error {
	if nameForm.MatchString(name) {
		return nil
	}
	return fault.Newf(fault.Invalid, `the node name %.140q is not valid: use up to 128 letters, digits, ".", "_" and "-"`, name)
}

// CheckDatacenter returns an error unless name is a valid site name. A site's intermediate may sign all names below the site's
// label, so the labels of DNS lookups are reserved.
func CheckDatacenter(name string) error {
	if slices.Contains([]string{"service", "node", "query", "connect", "virtual", "addr", "ingress", "all"}, name) {
		return fault.Newf(fault.Invalid, "the datacenter name %q is reserved in DNS lookups: choose another", name)
	}
	if !datacenterForm.MatchString(name) {
		return fault.Newf(fault.Invalid, `the datacenter name %.80q is not valid: use up to 63 lower-case letters, digits, "_" and "-"`, name)
	}
	return nil
}

// CheckServices returns an error unless the service names are valid for a machine's record.
func CheckServices(names []string) error {
	if len(names) > maxServices {
		return fault.Newf(fault.Invalid, "a machine can enrol with up to %d services: add a policy to the machine's token instead", maxServices)
	}
	for _, name := range names {
		if !serviceForm.MatchString(name) {
			return fault.Newf(fault.Invalid, `the service name %.80q is not valid: use up to 64 lower-case letters, digits, "_" and "-"`, name)
		}
	}
	return nil
}

// Validate returns an error if the record is invalid. It also limits the record's size, because the record may come from a branch.
func (m *Machine) Validate() error {
	for _, id := range append(m.Accessors.All(), m.Site.ID, m.Key, m.Invitation) {
		if !idForm.MatchString(id) {
			return fault.Newf(fault.Invalid, "the record of machine %.140q has the malformed ID %.80q", m.Name, id)
		}
	}
	if m.Epoch < 0 || m.Epoch > MaxEpoch {
		return fault.Newf(fault.Invalid, "the record of machine %.140q has the impossible epoch %d", m.Name, m.Epoch)
	}
	return cmp.Or(CheckName(m.Name), CheckDatacenter(m.Site.Datacenter), CheckServices(m.Services))
}

// KeyID identifies a public key, which is given in PKIX form.
func KeyID(public []byte) string {
	sum := sha256.Sum256(public)
	return hex.EncodeToString(sum[:20])
}

// NewSite returns a site with a random ID.
func NewSite(datacenter string, branch bool) Site {
	return Site{ID: hex.EncodeToString(random(8)), Datacenter: datacenter, Branch: branch}
}

func random(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b) // never fails
	return b
}

// Stamp rounds a time to the precision that records use.
func Stamp(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }
