package httpapi

import (
	"net/http"
)

// fullCopies serves GET /v1/agent/full-copies.
func (s agentAPI) fullCopies(http.ResponseWriter, *http.Request) (any, error) {
	return s.deps.FullCopies(), nil
}
