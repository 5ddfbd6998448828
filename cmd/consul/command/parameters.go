package command

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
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

type replyKey struct{}

// WithReply returns a context whose request also decodes a successful reply into v, for fields that the official client drops.
func WithReply(ctx context.Context, v any) context.Context {
	return context.WithValue(ctx, replyKey{}, v)
}

type headerKey struct{}

// WithHeader returns a context whose request stores the header of its reply in h.
func WithHeader(ctx context.Context, h *http.Header) context.Context {
	return context.WithValue(ctx, headerKey{}, h)
}

// ParameterTransport adds the parameters of WithParameters to the URL of each request, and serves WithReply and WithHeader.
type ParameterTransport struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t ParameterTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if parameters, _ := r.Context().Value(parametersKey{}).(url.Values); len(parameters) > 0 {
		r = r.Clone(r.Context())
		q := r.URL.Query()
		maps.Copy(q, parameters)
		r.URL.RawQuery = q.Encode()
	}
	resp, err := t.RoundTripper.RoundTrip(r)
	if h, ok := r.Context().Value(headerKey{}).(*http.Header); ok && err == nil {
		*h = resp.Header
	}
	v := r.Context().Value(replyKey{})
	if err != nil || v == nil || resp.StatusCode != http.StatusOK {
		return resp, err
	}
	defer resp.Body.Close()
	var text bytes.Buffer
	if err := json.NewDecoder(io.TeeReader(resp.Body, &text)).Decode(v); err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(&text)
	return resp, nil
}
