package daemon

import (
	"context"

	"consul.internal/acl"
	"consul.internal/agent/tokens"
	"consul.internal/internal/tlsx"
)

// InternalTLS returns the certificate and the rules with which the agent connects to servers.
func (d *Daemon) InternalTLS() *tlsx.Protocol { return d.tls.InternalRPC }

// ReviewTokens returns what doctor reads about the agent's own tokens.
func (d *Daemon) ReviewTokens(ctx context.Context) (*acl.Review, error) { return d.guard.Review(ctx) }

// SetDNSToken does what "consul acl set-agent-token dns" does.
func (d *Daemon) SetDNSToken(secret string) error { return d.tokens.Set(tokens.DNS, secret) }
