package httpapi

import (
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/shape"
)

// checkShape refuses a request that would cost far more to decode than its size. It runs before
// the handler of every route, and so before the token is checked.
func checkShape(rt edge.Route, r *http.Request) error {
	if err := shape.Parameters(r.URL.RawQuery); err != nil {
		return err
	}
	if err := shape.Filter(edge.Parameter(r, "filter")); err != nil {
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
