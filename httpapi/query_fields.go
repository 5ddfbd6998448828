package httpapi

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
	"consul.internal/model/query"
)

// maxHinted is the maximum number of JSON fields that explain searches for a misspelling. No real prepared query has more.
const maxHinted = 64

// queryBody is the JSON of a prepared query. As in Consul, unknown fields are ignored.
type queryBody struct{ raw json.RawMessage }

// decode reads the body of a request into q.
func (b *queryBody) decode(r *http.Request, q *query.Query) error {
	if err := edge.Decode(r, &b.raw); err != nil {
		return err
	}
	if err := json.Unmarshal(b.raw, q); err != nil {
		return edge.DecodeFailed(err)
	}
	return q.CheckShape()
}

// explain adds a hint to a validation error if the body appears to misspell the "Service" field.
func (b *queryBody) explain(err error) error {
	if !errors.Is(err, fault.Invalid) {
		return err
	}
	raw := b.raw
	for range 2 { // check two nesting depths: Service and Service.Service
		var fields map[string]json.RawMessage
		_ = json.Unmarshal(raw, &fields) // ignore the error: a non-object simply has no fields
		if len(fields) > maxHinted {
			break
		}
		for _, key := range slices.Sorted(maps.Keys(fields)) {
			if strings.EqualFold(key, "Service") {
				raw = fields[key]
			} else if len(key) < len("ServiceMeta") && hclconf.Nearest(strings.ToLower(key), []string{"service", "session"}) == "service" {
				return fault.Newf(fault.Invalid, "%w: unknown field %q; the nearest is \"Service\"", err, key)
			}
		}
	}
	return err
}
