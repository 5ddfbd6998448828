package httpapi

import (
	"context"
	"net/http"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/model/backup"
)

// Backups lists a server's automatic backups.
type Backups interface {
	List(ctx context.Context) (*backup.List, error)
}

// list serves /v1/agent/snapshots. It needs the same rights as saving a snapshot.
func (s snapshotAPI) list(_ http.ResponseWriter, r *http.Request) (any, error) {
	if err := s.Need(r, acl.ACL, "", acl.Write); err != nil {
		return nil, err
	}
	if s.deps.Backups == nil {
		return nil, edge.Failed(http.StatusBadRequest, "This is a client agent, and only servers make backups: ask a server")
	}
	return s.deps.Backups.List(r.Context())
}
