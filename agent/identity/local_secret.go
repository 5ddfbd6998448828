package identity

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"

	"consul.internal/internal/durable"
	"consul.internal/internal/untrusted"
	"consul.internal/model/trust"
)

// LocalSecretFile is the name of the LocalSecret in identity_dir.
const LocalSecretFile = "local-secret.json"

const maxLocalSecretFile = 64 << 10

// LocalSecret proves to a running agent that a request comes from somebody who can read its identity_dir, which is usually root.
//
// The agent generates the secret at each start, and no server learns it.
// A program that takes the port of a stopped agent therefore gets a secret that no agent accepts any more.
type LocalSecret struct {
	Secret           string
	Node, Datacenter string
	Addresses        []string // of the agent's HTTP listeners: "IP:port", or the path of a Unix socket
}

// NewLocalSecret returns a random secret for a machine, without addresses.
func NewLocalSecret(m *trust.Machine) *LocalSecret {
	return &LocalSecret{Secret: rand.Text(), Node: m.Name, Datacenter: m.Site.Datacenter}
}

// Save replaces the secret in dir. Only the owner can read it.
func (s *LocalSecret) Save(dir string) error {
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(dir, LocalSecretFile), data)
}

var localSecretForm = regexp.MustCompile(`^[A-Z2-7]{26,128}$`)

// LoadLocalSecret reads the secret in dir. It checks each field that commands send or print, because the agent's user writes the file.
func LoadLocalSecret(dir string) (*LocalSecret, error) {
	path := filepath.Join(dir, LocalSecretFile)
	data, err := untrusted.ReadFile(path, maxLocalSecretFile)
	if err != nil {
		return nil, err
	}
	s := new(LocalSecret)
	if json.Unmarshal(data, s) != nil || !localSecretForm.MatchString(s.Secret) ||
		trust.CheckName(s.Node) != nil || trust.CheckDatacenter(s.Datacenter) != nil {
		return nil, fmt.Errorf("%s is damaged: restart the agent", path)
	}
	return s, nil
}

// IsFor reports whether the agent listens at addr. A host name never matches, because it may lead to another listener.
func (s *LocalSecret) IsFor(addr string) bool {
	to, _ := netip.ParseAddrPort(addr)
	return slices.ContainsFunc(s.Addresses, func(own string) bool {
		at, err := netip.ParseAddrPort(own)
		if err == nil && at.Addr().IsUnspecified() {
			return to.Port() == at.Port() && to.Addr().IsLoopback() && (to.Addr().Is4() || at.Addr().Is6())
		}
		return own == addr
	})
}
