package httpapi

import (
	"cmp"
	"net/http"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

func (s agentAPI) checks(w http.ResponseWriter, r *http.Request) (any, error) {
	who, err := s.Principal(r)
	if err != nil {
		return nil, err
	}
	return filtered(r, keepReadable(w, who, s.deps.Local.Checks(), s.guard().canReadCheck(who)))
}

func (s agentAPI) deregisteringChecks(w http.ResponseWriter, r *http.Request) (any, error) {
	who, err := s.Principal(r)
	if err != nil {
		return nil, err
	}
	return keepReadable(w, who, s.deps.Local.DeregisteringChecks(), s.guard().canReadCheck(who)), nil
}

func (s agentAPI) checkRegister(w http.ResponseWriter, r *http.Request) (any, error) {
	def, err := definition.DecodeCheck(r.Body)
	if err != nil {
		return nil, edge.DecodeFailed(err)
	}
	if def.Token == "" {
		def.Token = s.tokenToKeep(r) // if empty, the agent's default token is looked up at the time of use
	}
	if err := s.guard().needCheckWriteFor(r, def.ServiceID); err != nil {
		return nil, err
	}
	if err := s.guard().needCheckWrite(r, cmp.Or(def.ID, def.Name)); err != nil {
		return nil, err
	}
	if err := s.deps.Local.RegisterCheck(r.Context(), def); err != nil {
		return nil, remoteError(err)
	}
	s.warnOfExpiry(w, r, "check", cmp.Or(def.ID, def.Name), def.Token)
	return nil, nil
}

func (s agentAPI) checkDeregister(_ http.ResponseWriter, r *http.Request) (any, error) {
	id := r.PathValue("item")
	if err := s.guard().needCheckWrite(r, id); err != nil {
		return nil, err
	}
	return nil, remoteError(s.deps.Local.DeregisterCheck(r.Context(), id))
}

// checkTTL returns the handler for /v1/agent/check/{pass,warn,fail}, which sets the given status.
func (s agentAPI) checkTTL(status catalog.Status) edge.Handler {
	return func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return nil, s.heartbeat(r, status, edge.Parameter(r, "note"))
	}
}

func (s agentAPI) checkUpdate(_ http.ResponseWriter, r *http.Request) (any, error) {
	update, err := definition.DecodeCheckUpdate(r.Body)
	if err != nil {
		return nil, edge.DecodeFailed(err)
	}
	return nil, s.heartbeat(r, update.Status, update.Output)
}

func (s agentAPI) heartbeat(r *http.Request, status catalog.Status, output string) error {
	id := r.PathValue("item")
	if err := s.guard().needCheckWrite(r, id); err != nil {
		if acl.DeniedByDownPolicy(err) && status != catalog.Critical {
			s.deps.Local.NoteDeniedHeartbeat(id)
		}
		return err
	}
	return remoteError(s.deps.Local.Heartbeat(r.Context(), id, status, output, edge.OwnToken(r)))
}
