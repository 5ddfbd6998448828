package acl

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/rpc"
)

type bootstrapBody struct{ BootstrapSecret string }

// bootstrapReply is the response to an ACL bootstrap. ID repeats the token's secret for clients
// that predate Consul 1.4.
type bootstrapReply struct {
	ID string
	*acl.Token
}

// expandedToken is a token with its policies and roles.
type expandedToken struct {
	*acl.Token
	ExpandedPolicies          []*acl.Policy
	ExpandedRoles             []*acl.Role
	NamespaceDefaultPolicyIDs []string
	NamespaceDefaultRoleIDs   []string
	AgentACLDefaultPolicy     string
	AgentACLDownPolicy        string
	ResolvedByAgent           string
}

// inUTC returns a copy of t with its timestamps in UTC.
func inUTC(t *acl.Token) *acl.Token {
	c := *t
	c.CreateTime = c.CreateTime.UTC()
	if c.ExpirationTime != nil {
		end := c.ExpirationTime.UTC()
		c.ExpirationTime = &end
	}
	return &c
}

func (a handlers) bootstrap(_ http.ResponseWriter, r *http.Request) (any, error) {
	body, err := edge.Body(r)
	if err != nil {
		return nil, err
	}
	var in bootstrapBody
	if len(body) > 0 {
		if err := json.Unmarshal(body, &in); err != nil {
			return nil, edge.BadRequest("Request decode failed: " + err.Error())
		}
	}
	out, err := rpc.Call(r.Context(), a.Caller, rpc.ACLBootstrap, &rpc.ACLBootstrapRequest{ACLWrite: write(r), Secret: in.BootstrapSecret})
	if err != nil {
		return nil, failed(err)
	}
	return bootstrapReply{out.Token.SecretID, inUTC(out.Token)}, nil
}

func (a handlers) tokens(w http.ResponseWriter, r *http.Request) (any, error) {
	q := r.URL.Query()
	in := rpc.ACLTokenListRequest{Policy: q.Get("policy"), Role: q.Get("role"), AuthMethod: q.Get("authmethod"), ServiceName: q.Get("servicename")}
	out, err := a.firstTokens(w, r, &in)
	if err != nil {
		return nil, err
	}
	present := func() []*acl.Token {
		list := make([]*acl.Token, len(out.Tokens))
		for i, t := range out.Tokens {
			list[i] = inUTC(t)
		}
		return list
	}
	if !out.More {
		return present(), nil
	}
	return edge.SendPages(w, r, a.Base, present(), func() ([]*acl.Token, error) {
		if !out.More {
			return nil, io.EOF
		}
		if out, err = rpc.NextTokens(r.Context(), a.Caller, in, out.Tokens); err != nil {
			return nil, edge.Remote(err)
		}
		return present(), nil
	})
}

// firstTokens completes in from the parameters of r, and reads the first page of the tokens that match it.
func (a handlers) firstTokens(w http.ResponseWriter, r *http.Request, in *rpc.ACLTokenListRequest) (*rpc.ACLTokensReply, error) {
	return read(a, w, r, rpc.ACLTokenList, func(o rpc.ReadOptions) *rpc.ACLTokenListRequest {
		in.ReadOptions, in.Paged = o, true
		return new(*in)
	})
}

// readTokens reads all pages of the tokens that match the filters of in.
func (a handlers) readTokens(w http.ResponseWriter, r *http.Request, in rpc.ACLTokenListRequest) (*rpc.ACLTokensReply, error) {
	out, err := a.firstTokens(w, r, &in)
	if err != nil {
		return nil, err
	}
	return out, rpc.ReadMoreTokens(r.Context(), a.Caller, in, out)
}

// tokenBody is the request body for creating or updating a token.
type tokenBody struct {
	acl.Token
	ExpirationTTL ttl
	Rules         string // used before Consul 1.4; rejected if set
}

// ttl is a duration that decodes from a JSON string such as "8h" or a number of nanoseconds.
type ttl time.Duration

func (s *ttl) UnmarshalJSON(b []byte) error {
	var v any
	if err := json.Unmarshal(b, &v); err != nil {
		return err
	}
	switch v := v.(type) {
	case nil:
	case float64:
		*s = ttl(v)
	case string:
		if v == "" {
			return errors.New("ExpirationTTL is empty, so the token would never expire: give a duration such as 8h, or leave the field out")
		}
		d, err := time.ParseDuration(v)
		if err != nil {
			return err
		}
		*s = ttl(d)
	default:
		return fmt.Errorf("ExpirationTTL must be a duration such as \"8h\" or a number of nanoseconds")
	}
	return nil
}

func (a handlers) setToken(r *http.Request, in *tokenBody, update bool) (any, error) {
	if in.Rules != "" {
		return nil, edge.BadRequest("Invalid Token: a token has no Rules of its own: create a policy with them and name it in Policies")
	}
	out, err := rpc.Call(r.Context(), a.Caller, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{
		ACLWrite: write(r), Set: in.Token, TTL: time.Duration(in.ExpirationTTL), Update: update,
	})
	if err != nil {
		return nil, failed(err)
	}
	return inUTC(out.Token), nil
}

func (a handlers) createToken(_ http.ResponseWriter, r *http.Request) (any, error) {
	in := new(tokenBody)
	if err := decode(r, "Token", in); err != nil {
		return nil, err
	}
	return a.setToken(r, in, false)
}

func (a handlers) self(w http.ResponseWriter, r *http.Request) (any, error) { return a.show(w, r, "") }

func (a handlers) show(w http.ResponseWriter, r *http.Request, accessor string) (any, error) {
	whole, err := edge.Bool(r, "expanded")
	if err != nil {
		return nil, err
	}
	out, err := read(a, w, r, rpc.ACLTokenGet, func(o rpc.ReadOptions) *rpc.ACLTokenGetRequest {
		return &rpc.ACLTokenGetRequest{ReadOptions: o, Accessor: accessor, Expanded: whole}
	})
	if err != nil {
		return nil, err
	}
	if out.Expanded == nil {
		return inUTC(out.Token), nil
	}
	cfg := a.Settings()
	return expandedToken{
		Token: inUTC(out.Token), ExpandedPolicies: out.Expanded.Policies, ExpandedRoles: out.Expanded.Roles,
		AgentACLDefaultPolicy: cfg.ACLDefaultPolicy, AgentACLDownPolicy: cfg.ACLDownPolicy, ResolvedByAgent: cfg.NodeName,
	}, nil
}

// token reads, changes, clones or deletes a token.
func (a handlers) token(w http.ResponseWriter, r *http.Request) (any, error) {
	accessor, err := edge.Item(r, "Missing token AccessorID")
	if err != nil {
		return nil, err
	}
	if of, ok := strings.CutSuffix(accessor, "/clone"); ok && r.Method == http.MethodPut {
		return a.clone(r, of)
	}
	switch r.Method {
	case http.MethodGet:
		return a.show(w, r, accessor)
	case http.MethodDelete:
		return a.remove(r, rpc.ACLTokenDelete, accessor)
	}
	in := new(tokenBody)
	if err := decode(r, "Token", in); err != nil {
		return nil, err
	}
	if in.AccessorID != "" && in.AccessorID != accessor {
		return nil, edge.BadRequest("Token Accessor ID in URL and payload do not match")
	}
	in.AccessorID = accessor
	return a.setToken(r, in, true)
}

func (a handlers) clone(r *http.Request, accessor string) (any, error) {
	var in struct{ Description string }
	if err := decode(r, "Token", &in); err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), a.Caller, rpc.ACLTokenClone, &rpc.ACLTokenCloneRequest{
		ACLWrite: write(r), Accessor: accessor, Description: in.Description,
	})
	if err != nil {
		return nil, failed(err)
	}
	return inUTC(out.Token), nil
}
