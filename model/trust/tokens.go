package trust

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"slices"
)

// Tokens has either the secrets or the accessor IDs of a machine's ACL tokens.
type Tokens struct {
	Agent       string // writes the node and its services
	DNS         string
	ReadOnly    string // for root's commands
	Replication string `json:",omitempty"` // only on a server outside a branch
}

// All returns the values that are set.
func (t Tokens) All() []string {
	return slices.DeleteFunc([]string{t.Agent, t.DNS, t.ReadOnly, t.Replication}, func(s string) bool { return s == "" })
}

// Secrets derives the machine's tokens from its seed. The machine chooses the seed, but cannot choose a secret that way.
func (m *Machine) Secrets(seed []byte) Tokens {
	secret := func(purpose string) string { return uuidOf(derive(seed, "token "+purpose+" "+m.ID())) }
	t := Tokens{Agent: secret("agent"), DNS: secret("dns"), ReadOnly: secret("read-only")}
	if m.HoldsRoot() {
		t.Replication = secret("replication")
	}
	return t
}

// Accessors returns the accessor IDs that belong to the secrets in t.
func (t Tokens) Accessors() Tokens {
	return Tokens{AccessorOf(t.Agent), AccessorOf(t.DNS), AccessorOf(t.ReadOnly), AccessorOf(t.Replication)}
}

// AccessorOf returns the accessor ID of a machine's token. A stored token with this accessor ID is thereby known to be a machine's.
func AccessorOf(secret string) string {
	if secret == "" {
		return ""
	}
	return uuidOf(derive([]byte(secret), "accessor of a machine's token"))
}

// derive returns 32 bytes that depend on a random key and a label, and that do not reveal the key.
func derive(key []byte, label string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(label))
	return mac.Sum(nil)
}

func uuidOf(b []byte) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16])
}

// GlobalAccessors returns the accessor IDs of the machine's tokens that the primary datacenter stores.
func (m *Machine) GlobalAccessors() Tokens {
	if !m.HoldsRoot() {
		return Tokens{}
	}
	return Tokens{DNS: m.Accessors.DNS, Replication: m.Accessors.Replication}
}
