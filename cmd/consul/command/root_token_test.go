package command

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
)

func TestSavedToken(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte("saved\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for cfg, want := range map[*api.Config]string{
		{Address: "127.0.0.1:8500"}:                     "saved",
		{Address: "localhost:8500"}:                     "saved",
		{Address: "http://127.0.0.1:8500"}:              "saved",
		{Address: "127.0.0.1:8500", Token: "given"}:     "given",
		{Address: "127.0.0.1:8500", TokenFile: "empty"}: "",
		{Address: "127.0.0.1:18500"}:                    "",
		{Address: "10.0.0.1:8500"}:                      "",
	} {
		if new(Command).useSavedToken(cfg, path, t.TempDir()); cfg.Token != want || cfg.Address == "localhost:8500" {
			t.Errorf("%s gets the token %q, want %q", cfg.Address, cfg.Token, want)
		}
	}
}

func TestEmptyTokenFlagDoesNotUseSavedToken(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte("saved\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for word, want := range map[string]string{"-token=": "", "-datacenter=": "saved"} {
		c := new(App).New("consul test", "", "").WithClient(true)
		if _, err := c.Parse([]string{word}); err != nil {
			t.Fatal(err)
		}
		cfg := &api.Config{Address: local}
		if c.useSavedToken(cfg, path, t.TempDir()); cfg.Token != want {
			t.Errorf("with %s the command gets the token %q, want %q", word, cfg.Token, want)
		}
	}
}

func TestSavedTokenIsWithheldBesideADamagedSecret(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "token")
	if err := errors.Join(os.WriteFile(path, []byte("saved\n"), 0o600), os.WriteFile(filepath.Join(dir, identity.LocalSecretFile), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	cfg := &api.Config{Address: local}
	if new(Command).useSavedToken(cfg, path, dir); cfg.Token != "" {
		t.Errorf("%s gets the token %q, want none", cfg.Address, cfg.Token)
	}
}

// TestSavedTokenIsRenewed checks that root's file gets the machine's new read-only secret, and keeps any other token.
func TestSavedTokenIsRenewed(t *testing.T) {
	id, err := trust.Found(trust.Founder{Name: "a", Datacenter: "fra", Domain: "consul"}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	dir, accessor := t.TempDir(), id.Self.Accessors.ReadOnly
	path, now := filepath.Join(dir, "token"), trust.NewTokenSecret(accessor, 2)
	id.TakeSecrets(trust.Tokens{ReadOnly: now})
	for saved, want := range map[string]string{id.Derived().ReadOnly: now, trust.NewTokenSecret(accessor, 1): now, id.Management: id.Management} {
		if err := errors.Join(identity.Save(dir, id), os.WriteFile(path, []byte(saved+"\n"), 0o600)); err != nil {
			t.Fatal(err)
		}
		renewSavedToken(path, dir)
		if got, err := os.ReadFile(path); err != nil || string(got) != want+"\n" {
			t.Errorf("the file with %s now has %q, want %s: %v", saved, got, want, err)
		}
	}
}
