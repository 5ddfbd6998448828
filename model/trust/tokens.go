package trust

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"slices"
)

// LocalSecretHeader is the HTTP header in which commands run by root send the local secret of their own agent.
const LocalSecretHeader = "X-Consul-Local-Secret"

// Tokens holds either the secrets or the accessor IDs of a machine's ACL tokens.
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

// Or returns t, with the values of other in place of the empty ones.
func (t Tokens) Or(other Tokens) Tokens {
	return Tokens{
		Agent: cmp.Or(t.Agent, other.Agent), DNS: cmp.Or(t.DNS, other.DNS),
		ReadOnly: cmp.Or(t.ReadOnly, other.ReadOnly), Replication: cmp.Or(t.Replication, other.Replication),
	}
}

// Map returns the results of f for the values that are set.
func (t Tokens) Map(f func(string) string) Tokens {
	for _, value := range []*string{&t.Agent, &t.DNS, &t.ReadOnly, &t.Replication} {
		if *value != "" {
			*value = f(*value)
		}
	}
	return t
}

// Secrets derives the machine's initial tokens from its seed.
// The machine chooses the seed, but cannot use it to obtain a secret of its choice.
func (m *Machine) Secrets(seed []byte) Tokens {
	secret := func(purpose string) string { return uuidOf(derive(seed, "token "+purpose+" "+m.ID())) }
	t := Tokens{Agent: secret("agent"), DNS: secret("dns"), ReadOnly: secret("read-only")}
	if m.HoldsRoot() {
		t.Replication = secret("replication")
	}
	return t
}

// Digests returns values that identify the secrets in t, and do not reveal them. For derived secrets, these are the accessor IDs.
func (t Tokens) Digests() Tokens { return t.Map(AccessorOf) }

// AccessorOf returns the accessor ID of the token with a derived secret.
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

// Global returns the part of t that belongs to the machine's global tokens, which the primary datacenter stores.
func (m *Machine) Global(t Tokens) Tokens {
	if !m.HoldsRoot() {
		return Tokens{}
	}
	return Tokens{DNS: t.DNS, Replication: t.Replication}
}
