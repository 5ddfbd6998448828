package httpapi

import (
	"context"
	"net/http"
	"strings"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/tlsx"
	"consul.internal/internal/version"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
	"consul.internal/model/condition"
)

// Process lets the HTTP API inspect and control the agent process.
type Process interface {
	// Self returns the agent's configuration and state for /v1/agent/self.
	Self() Self
	// Reload reads the configuration again and applies it.
	Reload(ctx context.Context) (ReloadResult, error)
	// Leave makes the agent leave the cluster and shut down.
	Leave(ctx context.Context) (LeaveResult, error)
}

// ReloadResult is the response body of /v1/agent/reload.
type ReloadResult struct {
	Changed     []string // configuration keys whose new values have taken effect
	NeedRestart []string // keys whose new values take effect at the next start

	Warnings warning.List `json:"-"` // the new warnings about the configuration; they travel as headers
}

// Self is the response body of /v1/agent/self.
type Self struct {
	Config      map[string]any
	DebugConfig map[string]any
	Coord       *catalog.Coordinate // nil if coordinates are disabled
	Member      Member
	Stats       map[string]map[string]string
	Meta        map[string]string
}

// agentAPI serves /v1/agent.
type agentAPI struct{ *Server }

func (s agentAPI) self(http.ResponseWriter, *http.Request) (any, error) {
	return s.deps.Process.Self(), nil
}

func (s agentAPI) version(http.ResponseWriter, *http.Request) (any, error) {
	return struct{ SHA, BuildDate, HumanVersion, FIPS string }{version.Revision(), version.BuildDate(), version.Version, ""}, nil
}

// reload reloads the configuration. The response is empty, as in Consul, unless the client asks
// for JSON.
func (s agentAPI) reload(w http.ResponseWriter, r *http.Request) (any, error) {
	if k := trackedConnOf(r); k != nil {
		defer tlsx.Spare(k.conn)()
	}
	result, err := s.deps.Process.Reload(r.Context())
	if err != nil {
		return nil, edge.Remote(err)
	}
	result.Warnings.AddTo(w.Header())
	if !strings.Contains(r.Header.Get("Accept"), "application/json") {
		return nil, nil
	}
	return result, nil
}

// configuration serves GET /v1/agent/configuration.
func (s agentAPI) configuration(http.ResponseWriter, *http.Request) (any, error) {
	if s.deps.Configuration == nil {
		return condition.Configuration{}, nil
	}
	return s.deps.Configuration(), nil
}

type LeaveResult struct {
	Unheard bool // no server learned of the leave, so the node stays in the catalog
	// Stays is set if the agent is a server that has stopped, but is still a member, because no other server has taken over its data.
	Stays *LastServer `json:",omitempty"`
}

// LastServer describes the datacenter of a server that has stayed a member.
type LastServer struct {
	Datacenter string
	Federated  bool // there are other datacenters
}

// leave makes the agent leave. The response is empty, as in Consul, unless the client asks for JSON.
func (s agentAPI) leave(_ http.ResponseWriter, r *http.Request) (any, error) {
	result, err := s.deps.Process.Leave(r.Context())
	if err != nil {
		return nil, edge.Remote(err)
	}
	if !strings.Contains(r.Header.Get("Accept"), "application/json") {
		return nil, nil
	}
	return result, nil
}
