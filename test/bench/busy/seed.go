//go:build linux

package main

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
)

// The secrets of the two tokens. The loads, DNS and the agents use the user's token, whose rules must be evaluated.
const (
	managementToken = "11111111-1111-4111-8111-111111111111"
	userToken       = "22222222-2222-4222-8222-222222222222"

	userRules = `
		node_prefix "" { policy = "write" }
		service_prefix "" { policy = "write" }
		service_prefix "secret" { policy = "deny" }
		key_prefix "" { policy = "write" }
		key_prefix "secret/" { policy = "deny" }
		query_prefix "" { policy = "read" }
		agent_prefix "" { policy = "read" }
		operator = "write"`
)

// seed returns the snapshot from which all clusters start. The former binary writes it, so that both binaries can read it.
func (b *bench) seed() ([]byte, error) {
	if cached, err := os.ReadFile(b.cache); err == nil {
		return cached, nil
	}
	c := b.newCluster(plan{setting: setting{name: "seed", servers: 1, cores: "0,1", secured: true}}, former)
	c.binary = cmp.Or(b.former, b.current)
	defer c.stop()
	if err := c.startServers(); err != nil {
		return nil, err
	}
	if err := c.transact(catalogOperations()); err != nil {
		return nil, err
	}
	for _, r := range []request{
		{http.MethodPut, "/v1/acl/policy", fmt.Appendf(nil, `{"Name": "user", "Rules": %q}`, userRules)},
		{http.MethodPut, "/v1/acl/token", fmt.Appendf(nil, `{"SecretID": %q, "Policies": [{"Name": "user"}]}`, userToken)},
		{http.MethodPost, "/v1/query", fmt.Appendf(nil, `{"Name": "q", "Service": {"Service": %q}}`, serviceName(queriedService))},
	} {
		if _, err := c.administer(r); err != nil {
			return nil, err
		}
	}
	snapshot, err := c.administer(get("/v1/snapshot"))
	if err != nil || b.cache == "" {
		return snapshot, err
	}
	return snapshot, os.WriteFile(b.cache, snapshot, 0o600)
}

// createCertificates writes a CA and the agents' certificates to the work folder.
func (b *bench) createCertificates() error {
	binary, err := filepath.Abs(b.current)
	if err != nil {
		return err
	}
	for _, args := range [][]string{
		{"ca", "create"},
		{"cert", "create", "-server", "-dc=dc1"},
		{"cert", "create", "-server", "-dc=dc2"},
		{"cert", "create", "-client", "-dc=dc1"},
	} {
		if _, err := execute(b.workDir, append([]string{binary, "tls"}, args...)...); err != nil {
			return err
		}
	}
	return nil
}
