package edge

import (
	"context"
	"net/http"

	"consul.internal/acl"
)

// Guard resolves a token secret to its permissions. An empty secret means the anonymous token.
type Guard interface {
	Principal(ctx context.Context, secret string) (*acl.Principal, error)
	// PrincipalIn returns the token's permissions in the given datacenter. The datacenter must exist.
	PrincipalIn(ctx context.Context, datacenter, secret string) (*acl.Principal, error)
}

// Principal resolves the request's token. If ACLs are disabled, it returns a principal with
// full access.
func (b *Base) Principal(r *http.Request) (*acl.Principal, error) {
	if b.Guard == nil {
		return acl.Unguarded(), nil
	}
	return b.Guard.Principal(r.Context(), Token(r))
}

// Need returns an error unless the request's token has access to a resource.
func (b *Base) Need(r *http.Request, what acl.Resource, name string, want acl.Access) error {
	who, err := b.Principal(r)
	if err != nil {
		return err
	}
	return who.Need(what, name, want)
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
