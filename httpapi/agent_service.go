package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"consul.internal/acl"
	"consul.internal/agent"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/cpu"
	"consul.internal/internal/filter"
	"consul.internal/internal/shape"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// filtered deletes the entries of a map that do not match ?filter.
func filtered[T any](r *http.Request, items map[string]T) (map[string]T, error) {
	f, err := filter.Compile[T](r.Context(), r.URL.Query().Get("filter"))
	if err != nil {
		return nil, edge.Remote(err)
	}
	return cpu.Scan(r.Context(), 0, func(t *cpu.Turn) (map[string]T, error) {
		for id, v := range items {
			ok, err := f.Scan(t, v)
			if err != nil {
				return nil, edge.Remote(err)
			}
			if !ok {
				delete(items, id)
			}
		}
		return items, nil
	})
}

// remoteError unwraps a rejection by the servers, so that it gets the same HTTP status and
// message as on other endpoints.
func remoteError(err error) error {
	if refused, ok := errors.AsType[*agent.RefusedError](err); ok {
		return edge.Remote(refused.Err)
	}
	return err
}

func (s agentAPI) services(w http.ResponseWriter, r *http.Request) (any, error) {
	who, err := s.Principal(r)
	if err != nil {
		return nil, err
	}
	return filtered(r, keepReadable(w, who, s.deps.Local.Services(), func(i *agent.ServiceInfo) bool {
		return who.Allowed(acl.Service, i.Service, acl.Read)
	}))
}

func (s agentAPI) serviceRead(w http.ResponseWriter, r *http.Request) (any, error) {
	id, q := r.PathValue("item"), r.URL.Query()
	if err := s.guard().needServiceRead(r, id); err != nil {
		return nil, err
	}
	var info *agent.ServiceInfo
	var err error
	if hash := q.Get("hash"); hash != "" {
		opts, oerr := s.ReadOptions(r)
		if oerr != nil {
			return nil, oerr
		}
		ctx, cancel := context.WithTimeout(r.Context(), opts.MaxWait)
		defer cancel()
		info, err = s.deps.Local.WaitService(ctx, id, hash)
	} else {
		info, err = s.deps.Local.Service(id)
	}
	if err == nil {
		err = s.Need(r, acl.Service, info.Service, acl.Read) // the ID may have been reassigned to another service during the wait
	}
	if err != nil {
		return nil, err
	}
	w.Header().Set("X-Consul-Contenthash", info.ContentHash)
	if r.URL.Query().Has(mergeCentral) {
		return mergedService(r, s.deps.Caller, info)
	}
	return info, nil
}

// tokenToKeep returns the token that a registration stores. For one of this machine's tokens, it returns the original secret,
// which still works after the secret is replaced.
func (s agentAPI) tokenToKeep(r *http.Request) string {
	return s.deps.Tokens.FirstSecret(edge.OwnToken(r))
}

// warnOfExpiry warns if a registration stores a token that expires. It leaves out the machine's own tokens, which the agent renews.
func (s agentAPI) warnOfExpiry(w http.ResponseWriter, r *http.Request, what, name, secret string) {
	if s.Guard == nil || secret == "" || secret != s.deps.Tokens.Renewed(secret) {
		return
	}
	who, err := s.Guard.Principal(r.Context(), secret)
	if err != nil || who.Ends == nil { // the servers have judged the token, or will
		return
	}
	var list warning.List
	list.Addf("%s %.100q: its token expires at %s. The agent then cannot write it to the catalog again, so a failing instance "+
		"may not return to DNS: register it with a token that does not expire", what, name, who.Ends.UTC().Format(time.RFC3339))
	list.AddTo(w.Header())
}

func (s agentAPI) serviceRegister(w http.ResponseWriter, r *http.Request) (any, error) {
	def, err := definition.DecodeService(r.Body)
	if err != nil {
		return nil, edge.DecodeFailed(err)
	}
	for _, d := range []*definition.Service{def, def.SidecarService("", 1)} {
		if d == nil {
			continue
		}
		if err := shape.Checks(len(d.Checks), d.Tags, d.Name, d.ID); err != nil {
			return nil, err
		}
	}
	replace, err := edge.Bool(r, "replace-existing-checks")
	if err != nil {
		return nil, err
	}
	if def.Token == "" {
		def.Token = s.tokenToKeep(r) // if empty, the agent's default token is looked up at the time of use
	}
	if err := s.guard().needRegister(r, def); err != nil {
		return nil, err
	}
	warnings := def.Warnings()
	if err := s.deps.Local.RegisterService(r.Context(), def, agent.RegisterOptions{ReplaceExistingChecks: replace}); err != nil {
		return nil, remoteError(err)
	}
	warnings.AddTo(w.Header())
	definition.OwnNameWarnings(def.Name, def.Address, def.TaggedAddresses, s.config().Domains).AddTo(w.Header())
	s.warnOfExpiry(w, r, "service", def.Name, def.Token)
	return nil, nil
}

func (s agentAPI) serviceDeregister(_ http.ResponseWriter, r *http.Request) (any, error) {
	id := r.PathValue("item")
	if err := s.guard().needServiceControl(r, id); err != nil {
		return nil, err
	}
	return nil, remoteError(s.deps.Local.DeregisterService(r.Context(), id))
}

// maintenance parses the required ?enable and optional ?reason parameters.
func maintenance(r *http.Request) (enable bool, reason string, err error) {
	q := r.URL.Query()
	if !q.Has("enable") {
		return false, "", edge.BadRequest("Missing value for enable")
	}
	enable, err = strconv.ParseBool(q.Get("enable"))
	if err != nil {
		return false, "", edge.BadRequest("Invalid value for enable: " + strconv.Quote(q.Get("enable")))
	}
	return enable, q.Get("reason"), nil
}

func (s agentAPI) serviceMaintenance(_ http.ResponseWriter, r *http.Request) (any, error) {
	id, err := edge.Item(r, "Missing service ID")
	if err != nil {
		return nil, err
	}
	enable, reason, err := maintenance(r)
	if err != nil {
		return nil, err
	}
	if err := s.guard().needServiceControl(r, id); err != nil {
		return nil, err
	}
	if enable {
		return nil, remoteError(s.deps.Local.EnableServiceMaintenance(r.Context(), id, reason, edge.Token(r)))
	}
	return nil, remoteError(s.deps.Local.DisableServiceMaintenance(r.Context(), id, edge.Token(r)))
}

func (s agentAPI) maintenance(_ http.ResponseWriter, r *http.Request) (any, error) {
	enable, reason, err := maintenance(r)
	if err != nil {
		return nil, err
	}
	if enable {
		return nil, remoteError(s.deps.Local.EnableNodeMaintenance(r.Context(), reason, edge.Token(r)))
	}
	return nil, remoteError(s.deps.Local.DisableNodeMaintenance(r.Context(), edge.Token(r)))
}

// statusOfHealth maps a health status to the HTTP status code reported to load balancers.
var statusOfHealth = map[catalog.Status]int{
	catalog.Passing:     http.StatusOK,
	catalog.Warning:     http.StatusTooManyRequests,
	catalog.Critical:    http.StatusServiceUnavailable,
	catalog.Maintenance: http.StatusServiceUnavailable,
}

// health returns a response whose HTTP status code reflects the health status. The body is v,
// or just the status name if the request has ?format=text.
func health(w http.ResponseWriter, r *http.Request, status catalog.Status, v any) any {
	w.Header().Set("X-Consul-Reason", string(status))
	if r.URL.Query().Get("format") == "text" {
		w.Header().Set("Content-Type", "text/plain")
		v = edge.Raw(status)
	}
	return edge.WithCode(statusOfHealth[status], v)
}

func (s agentAPI) healthByID(w http.ResponseWriter, r *http.Request) (any, error) {
	id, err := edge.Item(r, "Missing serviceID")
	if err != nil {
		return nil, err
	}
	if err := s.guard().needServiceRead(r, id); err != nil {
		return nil, err
	}
	info, err := s.deps.Local.ServiceHealth(id)
	if err != nil {
		return nil, err
	}
	return health(w, r, info.AggregatedStatus, info), nil
}

func (s agentAPI) healthByName(w http.ResponseWriter, r *http.Request) (any, error) {
	name, err := edge.Item(r, "Missing service Name")
	if err != nil {
		return nil, err
	}
	if err := s.Need(r, acl.Service, name, acl.Read); err != nil {
		return nil, err
	}
	infos, status, err := s.deps.Local.ServicesHealth(name)
	if err != nil {
		return nil, err
	}
	return health(w, r, status, infos), nil
}
