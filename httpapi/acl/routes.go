package acl

import (
	"errors"
	"net/http"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/fields"
	"consul.internal/rpc"
)

// Routes returns the routes under /v1/acl.
func Routes(b *edge.Base) []edge.Route {
	a := handlers{b}
	l := logins{a}
	token, clone := edge.Consuls[tokenFields](fields.Refuse), edge.Consuls[cloneFields](fields.Warn).Below("/clone")
	policy, role := edge.Consuls[policyFields](fields.Refuse), edge.Consuls[roleFields](fields.Refuse)
	method, binding := edge.Consuls[methodFields](fields.Refuse), edge.Consuls[bindingFields](fields.Refuse)
	all := []edge.Route{
		edge.Put("/v1/acl/bootstrap", a.bootstrap).Takes(edge.Consuls[bootstrapBody](fields.Warn)),
		edge.Get("/v1/acl/tokens", a.tokens),
		edge.Put("/v1/acl/token", a.createToken).Takes(token),
		edge.Get("/v1/acl/token/self", a.self),
		edge.On("/v1/acl/token/", a.token, http.MethodGet, http.MethodPut, http.MethodDelete).TakesObject(clone, token),
		edge.Get("/v1/acl/blocks", a.blocks),
		edge.On("/v1/acl/block/", a.block, http.MethodPut, http.MethodDelete).
			Takes(edge.OwnBare().For(http.MethodDelete), edge.Own[blockBody](fields.RefuseZero)),
		edge.Get("/v1/acl/policies", a.policies),
		edge.Put("/v1/acl/policy", a.createPolicy).Takes(policy),
		edge.Get("/v1/acl/policy/name/", a.policyByName),
		edge.On("/v1/acl/policy/", a.policy, http.MethodGet, http.MethodPut, http.MethodDelete).TakesObject(policy),
		edge.Get("/v1/acl/roles", a.roles),
		edge.Put("/v1/acl/role", a.createRole).Takes(role),
		edge.Get("/v1/acl/role/name/", a.roleByName),
		edge.On("/v1/acl/role/", a.role, http.MethodGet, http.MethodPut, http.MethodDelete).TakesObject(role),
		edge.Get("/v1/acl/templated-policies", a.templates),
		edge.Get("/v1/acl/templated-policy/name/", a.template),
		edge.On("/v1/acl/templated-policy/preview/", a.preview, http.MethodPost).Takes(edge.Consuls[acl.TemplateVariables](fields.Warn)),
		edge.Get("/v1/acl/replication", a.replication),
		edge.Put("/v1/acl/auth-method", l.createMethod).Takes(method),
		edge.Get("/v1/acl/auth-methods", l.methods),
		edge.On("/v1/acl/auth-method/", l.method, http.MethodGet, http.MethodPut, http.MethodDelete).TakesObject(method),
		edge.Put("/v1/acl/binding-rule", l.createBinding).Takes(binding),
		edge.Get("/v1/acl/binding-rules", l.bindings),
		edge.On("/v1/acl/binding-rule/", l.binding, http.MethodGet, http.MethodPut, http.MethodDelete).TakesObject(binding),
		edge.On("/v1/acl/login", l.login, http.MethodPost).Takes(edge.Consuls[loginBody](fields.Warn)),
		edge.On("/v1/acl/oidc/auth-url", l.authURL, http.MethodPost).Takes(edge.Consuls[authURLBody](fields.Refuse)),
		edge.On("/v1/acl/oidc/callback", l.callback, http.MethodPost).Takes(edge.Consuls[callbackBody](fields.Refuse)),
		edge.On("/v1/acl/logout", l.logout, http.MethodPost).Takes(edge.Bare()),
	}
	all = append(all, legacyRoutes(a)...)
	for i := range all {
		all[i].Handle = a.requireACLs(all[i].Handle)
	}
	return all
}

type handlers struct{ *edge.Base }

// requireACLs wraps next so that it fails with Consul's 401 error when ACLs are disabled.
func (a handlers) requireACLs(next edge.Handler) edge.Handler {
	return func(w http.ResponseWriter, r *http.Request) (any, error) {
		if !a.Settings().ACLs {
			return nil, edge.Failed(http.StatusUnauthorized, "ACL support disabled")
		}
		return next(w, r)
	}
}

// write returns the fields common to all ACL write requests.
func write(r *http.Request) rpc.ACLWrite {
	return rpc.ACLWrite{Target: edge.Target(r), Restore: edge.Restores(r)}
}

// failed converts an RPC error to an HTTP error, mapping fault.NotFound to status 404.
func failed(err error) error {
	if errors.Is(err, fault.NotFound) {
		return edge.Failed(http.StatusNotFound, err.Error())
	}
	return edge.Remote(err)
}

// read performs a read RPC and sets the query metadata headers. Like Consul, it omits
// X-Consul-Effective-Consistency.
func read[Req, Resp any, P edge.Reply[Resp]](a handlers, w http.ResponseWriter, r *http.Request, m rpc.Method[Req, Resp],
	fill func(rpc.ReadOptions) *Req) (*Resp, error) {
	opts, err := a.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	out, err := edge.Read[Req, Resp, P](w, r, a.Caller, m, fill(opts))
	if err != nil {
		if errors.Is(err, fault.NotFound) {
			return nil, edge.Failed(http.StatusNotFound, err.Error())
		}
		return nil, err
	}
	w.Header().Del("X-Consul-Effective-Consistency")
	return out, nil
}

// remove deletes the ACL object with the given ID. On success the response body is true.
func (a handlers) remove(r *http.Request, m rpc.Method[rpc.ACLDeleteRequest, rpc.Empty], id string) (any, error) {
	if _, err := rpc.Call(r.Context(), a.Caller, m, &rpc.ACLDeleteRequest{ACLWrite: write(r), ID: id}); err != nil {
		return nil, failed(err)
	}
	return true, nil
}

// decode decodes the JSON request body into v. The what argument names the object in errors.
func decode(r *http.Request, what string, v any) error {
	err := edge.Decode(r, v)
	if s, ok := errors.AsType[*edge.Status](err); ok {
		const prefix = "Request decode failed: "
		if len(s.Text) > len(prefix) && s.Text[:len(prefix)] == prefix {
			return edge.BadRequest(what + " decoding failed: " + s.Text[len(prefix):])
		}
	}
	return err
}
