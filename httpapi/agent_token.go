package httpapi

import (
	"net/http"

	"consul.internal/acl"
	"consul.internal/agent/tokens"
	"consul.internal/httpapi/edge"
)

// aclOff is Consul's error text if ACLs are disabled.
const aclOff = "ACL support disabled"

// olderTokens maps the token names used by earlier Consul releases to token kinds.
var olderTokens = map[string]tokens.Kind{
	"acl_token":              tokens.Default,
	"acl_agent_token":        tokens.Agent,
	"acl_agent_master_token": tokens.Recovery,
	"agent_master":           tokens.Recovery,
	"acl_replication_token":  tokens.Replication,
}

// agentToken is the body of /v1/agent/token/.
type agentToken struct{ Token string }

// token serves /v1/agent/token/, which sets one of the agent's own tokens.
func (s agentAPI) token(_ http.ResponseWriter, r *http.Request) (any, error) {
	if !s.config().ACLs {
		return nil, edge.Failed(http.StatusUnauthorized, aclOff)
	}
	if err := s.Need(r, acl.Agent, s.config().NodeName, acl.Write); err != nil {
		return nil, err
	}
	var in agentToken
	if err := edge.Decode(r, &in); err != nil {
		return nil, err
	}
	name := r.PathValue("item")
	kind, older := olderTokens[name]
	if !older {
		kind = tokens.Kind(name)
	}
	if err := s.deps.Tokens.Set(kind, in.Token); err != nil {
		return nil, err
	}
	s.deps.Local.SyncNow() // retry any updates that the servers rejected under the old token
	return nil, nil
}
