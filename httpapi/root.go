package httpapi

import (
	"crypto/subtle"
	"errors"
	"net/http"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/trust"
)

// Root describes the rights of root's commands at the agent of an enrolled machine.
//
// Such a command sends the agent's local secret in a header of its own, beside the token in root's file. The agent then allows
// what Rights allows, without a server. For all else it tries the machine's tokens in turn, until one is not refused. Each
// attempt is an ordinary request with one token, so servers of any release decide it, and no cache mixes the rights of two tokens.
type Root struct {
	Secret   string
	Rights   *acl.Principal
	ReadOnly func() string       // returns the present secret of the machine's read-only token
	Expire   func(secret string) // ends the caching of a token's rights
}

func (s *Server) isRoot(r *http.Request) bool {
	root := s.deps.Root
	return root != nil && subtle.ConstantTimeCompare([]byte(r.Header.Get(trust.LocalSecretHeader)), []byte(root.Secret)) == 1
}

// actsAsMachine reports whether a request comes from root and carries no token other than the machine's.
func (s *Server) actsAsMachine(r *http.Request) bool {
	return s.isRoot(r) && (edge.OwnToken(r) == "" || edge.OwnToken(r) == s.deps.Root.ReadOnly())
}

// rootTokens returns the tokens to try for a request from root. The first is the most likely to have the required permission.
func (s *Server) rootTokens(rt edge.Route, r *http.Request) []string {
	readOnly, agent := []string{s.deps.Root.ReadOnly()}, []string{s.deps.Tokens.Agent(), s.deps.Tokens.FileServices()}
	// Lists of keys, sessions and events would return an empty result for the read-only token instead of refusing it.
	hidden := slices.ContainsFunc([]string{"/v1/kv/", "/v1/session/", "/v1/event/"}, func(p string) bool { return strings.HasPrefix(rt.Path, p) })
	all := slices.Concat(readOnly, agent)
	if hidden || isWrite(rt, r) {
		all = slices.Concat(agent, readOnly)
	}
	if own := edge.Token(r); own != "" && own != readOnly[0] {
		all = slices.Insert(all, 0, own)
	}
	return slices.Compact(all)
}

// handleAsRoot serves a request from root. If all tokens are refused, it returns the first refusal.
func (s *Server) handleAsRoot(rt edge.Route, w http.ResponseWriter, r *http.Request) (_ any, refusal error) {
	body, buffered := r.Body.(edge.Buffered)
	for _, token := range s.rootTokens(rt, r) {
		if isWrite(rt, r) {
			s.deps.Root.Expire(token) // "consul allow" may have changed it a moment ago
		}
		attempt := r.Clone(edge.WithRoot(r.Context(), s.deps.Root.Rights))
		attempt.Header.Del(trust.LocalSecretHeader)
		attempt.Header.Set("X-Consul-Token", token)
		if buffered {
			attempt.Body = edge.BufferedBody(body.Bytes())
		}
		v, err := rt.Handle(w, attempt)
		if err == nil || edge.StatusOf(err) != http.StatusForbidden || streamsBody(r) {
			return v, err
		}
		if refusal == nil {
			refusal = s.explainForeign(rt, attempt, err)
		}
	}
	return nil, refusal
}

// explainForeign rewords a refusal by a remote datacenter that does not know a token that is valid only locally. Such a refusal
// specifies no permission, so for writes that only the primary datacenter performs, the message gives the permission that is
// usually needed.
func (s *Server) explainForeign(rt edge.Route, r *http.Request, refusal error) error {
	if !errors.Is(refusal, fault.UnknownToken) || strings.HasPrefix(rt.Path, "/v1/agent/") {
		return refusal
	}
	if who, err := s.Principal(r); err != nil || !trust.IsMachineToken(who.Accessor, edge.Token(r)) {
		return refusal
	}
	right := ""
	for prefix, usual := range map[string]string{
		"/v1/acl/": "acl:write", "/v1/config": "service:write or operator:write", "/v1/connect/intentions": "intention:write",
		"/v1/dns/": "dns_zone:write",
	} {
		if isWrite(rt, r) && strings.HasPrefix(rt.Path, prefix) {
			right = " with " + usual
		}
	}
	return acl.ErrMissingPermission("Permission denied: this machine's tokens are valid only in %s, "+
		"and another datacenter decides this request, so it needs a global token%s", s.config().Datacenter, right)
}
