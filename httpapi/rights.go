package httpapi

import (
	"errors"
	"net/http"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/audit"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// lacks returns the subset of the requested permissions that the request's token does not have.
func (s agentAPI) lacks(_ http.ResponseWriter, r *http.Request) (any, error) {
	var question acl.Question
	if err := edge.Decode(r, &question); err != nil {
		return nil, err
	}
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	opts.MinIndex = 0
	if question.Stale {
		opts.Consistency, opts.MaxStale = rpc.Stale, 0
	}
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.ACLLacks,
		&rpc.ACLLacksRequest{ReadOptions: opts, Permissions: question.Permissions})
	switch {
	case errors.Is(err, fault.Invalid):
		return nil, err
	case err != nil:
		return nil, edge.Remote(err)
	}
	return edge.List(out.Permissions), nil
}

// reviewTokens checks whether the agent's own tokens have the permissions they need.
func (s agentAPI) reviewTokens(_ http.ResponseWriter, r *http.Request) (any, error) {
	if !s.config().ACLs || s.deps.ReviewTokens == nil {
		return nil, edge.Failed(http.StatusUnauthorized, aclOff)
	}
	review, err := s.deps.ReviewTokens(r.Context())
	return review, edge.Remote(err)
}

// withOrigin records the client's address and the request's path in r's context, so that the ACL dry run can report who made the
// request. It applies only when ACLs are enabled with a default policy of "allow".
func (s *Server) withOrigin(r *http.Request) *http.Request {
	cfg := s.config()
	if !cfg.ACLs || !cfg.DefaultAllow() {
		return r
	}
	origin := rpc.Origin{Node: cfg.NodeName, Request: r.Method + " " + audit.Path(r.URL.Path, edge.Token(r))}
	if inner := rpc.OriginFrom(r.Context()).Request; inner != "" { // the request comes from a component of this agent
		origin.Request = inner + ": " + origin.Request
	} else if from := rpc.SourceFrom(r.Context()); from.IsValid() {
		origin.Address = from.String()
	}
	return r.WithContext(rpc.WithOrigin(r.Context(), origin))
}
