package httpapi

import (
	"net/http"
)

// sources serves GET /v1/agent/sources.
func (s agentAPI) sources(http.ResponseWriter, *http.Request) (any, error) {
	return s.deps.Sources.List(), nil
}
