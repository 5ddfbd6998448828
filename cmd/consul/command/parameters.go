package command

import (
	"context"
	"maps"
	"net/http"
	"net/url"
)

type parametersKey struct{}

// WithParameters returns a context that adds query parameters to the requests of a client from Command.Open. The official client
// has no option for arbitrary parameters.
func WithParameters(ctx context.Context, parameters url.Values) context.Context {
	return context.WithValue(ctx, parametersKey{}, parameters)
}

// ParameterTransport adds the parameters of WithParameters to the URL of each request.
type ParameterTransport struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t ParameterTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if parameters, _ := r.Context().Value(parametersKey{}).(url.Values); len(parameters) > 0 {
		r = r.Clone(r.Context())
		q := r.URL.Query()
		maps.Copy(q, parameters)
		r.URL.RawQuery = q.Encode()
	}
	return t.RoundTripper.RoundTrip(r)
}
