package acl

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/hashicorp/go-uuid"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/internal/fields"
	"consul.internal/internal/shape"
	"consul.internal/rpc"
)

// This file implements the ACL endpoints that predate Consul 1.4, when tokens carried their own
// rules. A legacy token is stored as a regular token linked to a dedicated policy named after
// the accessor ID. The legacy ID is the token's secret.

const (
	legacyClient       = "client"
	legacyManagement   = "management"
	legacyAnonymous    = "anonymous" // ID of the anonymous token
	legacyPolicyPrefix = "older-"    // name prefix of a legacy token's policy
	// cleanupTimeout bounds the deletion of a policy that is no longer needed.
	cleanupTimeout = 5 * time.Second
)

// legacyToken is a token in the format used before Consul 1.4.
type legacyToken struct {
	CreateIndex uint64
	ModifyIndex uint64
	ID          string
	Name        string
	Type        string
	Rules       string
}

type legacyHandlers struct{ handlers }

type legacyID struct{ ID string }

func legacyRoutes(h handlers) []edge.Route {
	a := legacyHandlers{h}
	return []edge.Route{
		edge.Put("/v1/acl/create", a.create).Takes(edge.Consuls[legacyToken](fields.Refuse)),
		edge.Put("/v1/acl/update", a.update).Takes(edge.Consuls[legacyToken](fields.Refuse)),
		edge.Put("/v1/acl/clone/", a.clone).Takes(edge.Bare()),
		edge.Put("/v1/acl/destroy/", a.destroy).Takes(edge.Bare()),
		edge.Get("/v1/acl/info/", a.info),
		edge.Get("/v1/acl/list", a.list),
		edge.On("/v1/acl/rules/translate", a.translate, http.MethodPost).WithOpaqueBody().Takes(edge.Write{}),
	}
}

// bySecret returns the token with the given secret, or nil if there is none. It authenticates
// with that same secret, because every token may read itself.
func (a legacyHandlers) bySecret(r *http.Request, secret string) (*rpc.ACLTokenReply, error) {
	in := &rpc.ACLTokenGetRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Datacenter: edge.Target(r).Datacenter,
		Token: secret}}, Expanded: true}
	if secret == legacyAnonymous {
		in.Token, in.Accessor = edge.Token(r), acl.AnonymousID
	}
	out, err := rpc.Call(r.Context(), a.Caller, rpc.ACLTokenGet, in)
	if secret != legacyAnonymous && errors.Is(err, fault.Denied) {
		return nil, nil
	}
	return out, err
}

// toLegacy converts a token and its policies to the legacy format.
func toLegacy(t *acl.Token, policies []*acl.Policy) *legacyToken {
	o := &legacyToken{CreateIndex: t.CreateIndex, ModifyIndex: t.ModifyIndex, ID: t.SecretID, Name: t.Description, Type: legacyClient}
	for _, p := range policies {
		switch p.Name {
		case acl.ManagementName:
			o.Type = legacyManagement
		case legacyPolicyPrefix + t.AccessorID:
			o.Rules, o.ModifyIndex = p.Rules, max(o.ModifyIndex, p.ModifyIndex)
		}
	}
	return o
}

func (a legacyHandlers) create(w http.ResponseWriter, r *http.Request) (any, error) {
	in := new(legacyToken)
	if err := decode(r, "ACL", in); err != nil {
		return nil, err
	}
	return a.createToken(w, r, in)
}

// createToken creates a legacy token. It creates the policy first, because the token would
// otherwise have no permissions.
func (a legacyHandlers) createToken(w http.ResponseWriter, r *http.Request, in *legacyToken) (any, error) {
	accessor, err := uuid.GenerateUUID()
	if err != nil {
		return nil, err
	}
	t := acl.Token{AccessorID: accessor, SecretID: in.ID, Description: in.Name}
	var own *acl.Policy
	switch in.Type {
	case legacyManagement:
		t.Policies = []acl.Link{{ID: acl.ManagementID}}
	case "", legacyClient:
		if own, err = a.setRules(w, r, accessor, "", in.Rules); err != nil {
			return nil, err
		}
		t.Policies = []acl.Link{{ID: own.ID}}
	default:
		return nil, edge.BadRequest("Invalid ACL Type: must be client or management")
	}
	out, err := rpc.Call(r.Context(), a.Caller, rpc.ACLTokenSet, &rpc.ACLTokenSetRequest{ACLWrite: write(r), Set: t})
	if err != nil {
		if own != nil {
			a.deletePolicy(r, own.ID)
		}
		return nil, failed(err)
	}
	return legacyID{out.Token.SecretID}, nil
}

// deletePolicy deletes a policy that no token links to. Errors are ignored, because such
// a policy has no effect.
func (a legacyHandlers) deletePolicy(r *http.Request, policy string) {
	ctx, cancel := context.WithTimeout(deadline.Detach(r.Context()), cleanupTimeout)
	defer cancel()
	_, _ = rpc.Call(ctx, a.Caller, rpc.ACLPolicyDelete, &rpc.ACLDeleteRequest{ACLWrite: write(r), ID: policy})
}

// cheapRules is the maximum size in bytes of rules that are parsed without authorization. For larger rules, the token is checked
// first.
const cheapRules = 4 << 10

// setRules stores rules in a token's dedicated policy. It updates the policy with the given id,
// or creates one if id is empty.
func (a legacyHandlers) setRules(w http.ResponseWriter, r *http.Request, accessor, id, rules string) (*acl.Policy, error) {
	if err := shape.Rules(rules); err != nil {
		return nil, err
	}
	if len(rules) > cheapRules {
		if err := a.needACL(r, acl.Write); err != nil {
			return nil, err
		}
	}
	text, err := acl.Translate(rules)
	if err != nil {
		return nil, edge.BadRequest("ACL rule compilation failed: " + err.Error())
	}
	out, err := rpc.Call(r.Context(), a.Caller, rpc.ACLPolicySet, &rpc.ACLPolicySetRequest{ACLWrite: write(r), Set: acl.Policy{
		ID: id, Name: legacyPolicyPrefix + accessor, Rules: text, Description: "rules of the token with this accessor",
	}})
	if err != nil {
		return nil, failed(err)
	}
	if given, err := acl.Parse(rules); err == nil { // warn about the original rules, because Translate drops rules that have no effect
		given.Warnings.AddTo(w.Header())
	}
	return out.Policy, nil
}

func (a legacyHandlers) update(w http.ResponseWriter, r *http.Request) (any, error) {
	in := new(legacyToken)
	if err := decode(r, "ACL", in); err != nil {
		return nil, err
	}
	if in.ID == "" {
		return nil, edge.BadRequest("ACL ID must be set")
	}
	was, err := a.bySecret(r, in.ID)
	switch {
	case err != nil:
		return nil, failed(err)
	case was == nil:
		return a.createToken(w, r, in)
	}
	t := *was.Token
	own := slices.IndexFunc(t.Policies, func(l acl.Link) bool { return l.Name == legacyPolicyPrefix+t.AccessorID })
	if in.Type == legacyManagement {
		if !slices.ContainsFunc(t.Policies, func(l acl.Link) bool { return l.ID == acl.ManagementID }) {
			t.Policies = append(t.Policies, acl.Link{ID: acl.ManagementID})
		}
	} else {
		id := ""
		if own >= 0 {
			id = t.Policies[own].ID
		}
		p, err := a.setRules(w, r, t.AccessorID, id, in.Rules)
		if err != nil {
			return nil, err
		}
		t.Policies = slices.DeleteFunc(slices.Clone(t.Policies), func(l acl.Link) bool { return l.ID == acl.ManagementID })
		if own < 0 {
			t.Policies = append(t.Policies, acl.Link{ID: p.ID})
		}
	}
	t.Description = in.Name
	if t.AccessorID == acl.AnonymousID {
		t.Description = was.Token.Description
	}
	t.SecretID = "" // keep the stored secret, which the client may not be allowed to read
	if _, err := rpc.Call(r.Context(), a.Caller, rpc.ACLTokenSet,
		&rpc.ACLTokenSetRequest{ACLWrite: write(r), Set: t, Update: true}); err != nil {
		return nil, failed(err)
	}
	return legacyID{in.ID}, nil
}

// find returns the token whose secret is in the request path, or nil if there is none.
func (a legacyHandlers) find(r *http.Request) (*rpc.ACLTokenReply, error) {
	id, err := edge.Item(r, "Missing ACL")
	if err != nil {
		return nil, err
	}
	out, err := a.bySecret(r, id)
	if err != nil {
		return nil, failed(err)
	}
	return out, nil
}

func (a legacyHandlers) clone(w http.ResponseWriter, r *http.Request) (any, error) {
	was, err := a.find(r)
	switch {
	case err != nil:
		return nil, err
	case was == nil:
		return nil, edge.Failed(http.StatusNotFound, "Target ACL not found")
	}
	o := toLegacy(was.Token, was.Expanded.Policies)
	o.ID = ""
	return a.createToken(w, r, o)
}

func (a legacyHandlers) destroy(_ http.ResponseWriter, r *http.Request) (any, error) {
	was, err := a.find(r)
	if err != nil {
		return nil, err
	}
	if was == nil { // already deleted, but still require acl:write
		err := a.needACL(r, acl.Write)
		return err == nil, err
	}
	if _, err := a.remove(r, rpc.ACLTokenDelete, was.Token.AccessorID); err != nil {
		return nil, err
	}
	for _, p := range was.Expanded.Policies {
		if p.Name == legacyPolicyPrefix+was.Token.AccessorID {
			a.deletePolicy(r, p.ID)
		}
	}
	return true, nil
}

func (a legacyHandlers) info(_ http.ResponseWriter, r *http.Request) (any, error) {
	was, err := a.find(r)
	if err != nil || was == nil {
		return []*legacyToken{}, err
	}
	return []*legacyToken{toLegacy(was.Token, was.Expanded.Policies)}, nil
}

func (a legacyHandlers) list(w http.ResponseWriter, r *http.Request) (any, error) {
	if err := a.needACL(r, acl.Write); err != nil { // the legacy API required a management token here
		return nil, err
	}
	policies, err := rpc.Call(r.Context(), a.Caller, rpc.ACLPolicyList,
		&rpc.ACLListRequest{ReadOptions: rpc.ReadOptions{Target: edge.Target(r)}})
	if err != nil {
		return nil, failed(err)
	}
	byID := map[string]*acl.Policy{}
	for _, p := range policies.Policies {
		byID[p.ID] = p
	}
	out, err := a.readTokens(w, r, rpc.ACLTokenListRequest{})
	if err != nil {
		return nil, err
	}
	list := make([]*legacyToken, len(out.Tokens))
	for i, t := range out.Tokens {
		var own []*acl.Policy
		for _, l := range t.Policies {
			if p := byID[l.ID]; p != nil {
				own = append(own, p)
			}
		}
		list[i] = toLegacy(t, own)
	}
	return list, nil
}

// translate converts rules to the current syntax.
func (a legacyHandlers) translate(w http.ResponseWriter, r *http.Request) (any, error) {
	if err := a.needACLRead(r); err != nil {
		return nil, err
	}
	body, err := edge.Body(r)
	if err != nil {
		return nil, err
	}
	if err := shape.Rules(string(body)); err != nil {
		return nil, err
	}
	text, err := acl.Translate(string(body))
	if err != nil {
		return nil, edge.BadRequest("Failed to parse ACL rules: " + err.Error())
	}
	return edge.Raw(text), nil
}
