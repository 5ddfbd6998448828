package command

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"

	"github.com/hashicorp/consul/api"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
)

// IdentityDirEnv is the environment variable that gives the identity_dir of an agent other than the packaged agent, such as one set up by
// "consul enroll -dir".
const IdentityDirEnv = "CONSUL_IDENTITY_DIR"

// ownIdentityDir returns the directory whose local secret the command may use.
// It returns "" if the user has specified a token, so that the command has only that token's rights.
// The file "token" next to the IdentityDirEnv directory is root's file, and does not count as a specified token.
func ownIdentityDir(cfg *api.Config, tokenFlag string) string {
	dir := os.Getenv(IdentityDirEnv)
	switch unnamed := cfg.Token == "" && cfg.TokenFile == ""; {
	case unnamed && dir == "":
		return IdentityDir
	case unnamed, dir != "" && tokenFlag == "" && filepath.Clean(cfg.TokenFile) == identity.TokenFileBeside(dir):
		return dir
	}
	return ""
}

// localSecretSender is a transport that adds the agent's local secret to the requests for that agent, and to no others.
type localSecretSender struct {
	http.RoundTripper
	dir   string
	proxy func(*http.Request) (*url.URL, error) // may be nil
}

// secretFor returns the local secret for r, or nil if r does not go directly to the agent.
// It reads the file each time, because a restart replaces the secret.
func (s localSecretSender) secretFor(r *http.Request) *identity.LocalSecret {
	if s.dir == "" {
		return nil
	}
	if s.proxy != nil {
		if via, err := s.proxy(r); via != nil || err != nil {
			return nil
		}
	}
	secret, err := identity.LoadLocalSecret(s.dir) // fails for other users, and on machines that are not enrolled
	if err != nil || !secret.IsFor(r.URL.Host) {
		return nil
	}
	return secret
}

func (s localSecretSender) RoundTrip(r *http.Request) (*http.Response, error) {
	if secret := s.secretFor(r); secret != nil {
		r = r.Clone(r.Context())
		r.Header.Set(trust.LocalSecretHeader, secret.Secret)
	}
	return s.RoundTripper.RoundTrip(r)
}
