package httpapi

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fields"
	"consul.internal/model/query"
)

// queryFields describes a prepared query with all that clients send. A failover target may have a peer, and is then skipped.
type queryFields struct {
	query.Query
	Service struct {
		query.Service
		Peer, Namespace, Partition fields.Default
		Failover                   struct {
			query.Failover
			Targets []struct {
				query.Target
				Namespace, Partition fields.Default
			}
		}
	}
	fields.Tenancy
}

// decodeQuery reads the body of a request into q.
func decodeQuery(r *http.Request, q *query.Query) error {
	if err := edge.Decode(r, q); err != nil {
		return err
	}
	return q.CheckShape()
}
