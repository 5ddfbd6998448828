package httpapi

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/filter"
	"consul.internal/internal/shape"
)

// checkShape rejects a request whose decoding cost would be out of proportion to its size. It runs before every route's handler,
// and therefore before the token is checked.
func checkShape(rt edge.Route, r *http.Request) error {
	if err := shape.Parameters(r.URL.RawQuery); err != nil {
		return err
	}
	if err := filter.CheckLimits(edge.Parameter(r, "filter")); err != nil {
		return err
	}
	if rt.Opaque || streamsBody(r) {
		return nil
	}
	body, err := edge.Body(r)
	if err == nil {
		err = shape.JSON(body)
	}
	return edge.DecodeFailed(err)
}
