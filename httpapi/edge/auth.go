package edge

import (
	"context"
	"errors"
	"net/http"

	"consul.internal/acl"
	"consul.internal/internal/fault"
)

// Guard resolves a token secret to its permissions. An empty secret means the anonymous token.
type Guard interface {
	Principal(ctx context.Context, secret string) (*acl.Principal, error)
	// PrincipalIn returns the token's permissions in the given datacenter. The datacenter must exist.
	PrincipalIn(ctx context.Context, datacenter, secret string) (*acl.Principal, error)
}

// Principal resolves the request's token. If ACLs are disabled, it returns a principal with full access. While no server can
// check the token, a request from root gets root's own permissions.
func (b *Base) Principal(r *http.Request) (*acl.Principal, error) {
	who, err := b.resolve(r)
	unchecked := errors.Is(err, fault.Unavailable) || (err == nil && acl.Assumed(who.Rules))
	if root := Root(r); root != nil && unchecked {
		return root, nil
	}
	return who, err
}

func (b *Base) resolve(r *http.Request) (*acl.Principal, error) {
	if b.Guard == nil {
		return acl.Unguarded(), nil
	}
	return b.Guard.Principal(r.Context(), Token(r))
}

// Need returns an error unless the request's token has access to a resource.
func (b *Base) Need(r *http.Request, what acl.Resource, name string, want acl.Access) error {
	if root := Root(r); root != nil && root.Allowed(what, name, want) {
		return nil
	}
	who, err := b.resolve(r)
	if err != nil {
		return err
	}
	return who.Need(what, name, want)
}

// rootKey is the context key for the rights set by WithRoot.
type rootKey struct{}

// WithRoot marks the context of a request that carries the agent's local secret.
func WithRoot(ctx context.Context, rights *acl.Principal) context.Context {
	return context.WithValue(ctx, rootKey{}, rights)
}

// Root returns the permissions that a request has in addition to its token's, or nil if the request lacks the agent's local secret.
func Root(r *http.Request) *acl.Principal {
	rights, _ := r.Context().Value(rootKey{}).(*acl.Principal)
	return rights
}

// tokenKey is the context key for the fallback token set by WithToken.
type tokenKey struct{}

// WithToken returns r with secret attached as its token, unless the client supplied one.
func WithToken(r *http.Request, secret string) *http.Request {
	if secret == "" || OwnToken(r) != "" {
		return r
	}
	return r.WithContext(context.WithValue(r.Context(), tokenKey{}, secret))
}

// Token returns the token secret supplied by the client, falling back to the agent's default
// token.
func Token(r *http.Request) string {
	if own := OwnToken(r); own != "" {
		return own
	}
	secret, _ := r.Context().Value(tokenKey{}).(string)
	return secret
}

// SetFiltered sets the header indicating that results were filtered by ACLs. The header is
// withheld from anonymous clients, so as not to reveal that hidden results exist.
func SetFiltered(w http.ResponseWriter, who *acl.Principal) {
	if who.Accessor != acl.AnonymousID {
		w.Header().Set("X-Consul-Results-Filtered-By-Acls", "true")
	}
}
