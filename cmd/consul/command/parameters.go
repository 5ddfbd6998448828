package command

import (
	"maps"
	"net/http"
	"net/url"

	"github.com/hashicorp/consul/api"
)

// OpenAdding returns a client that adds parameters to each request, which the official client cannot do by itself.
func (c *Command) OpenAdding(parameters url.Values) (*api.Client, error) {
	cfg := api.DefaultConfig()
	client, err := c.OpenWith(cfg)
	if err == nil {
		cfg.HttpClient.Transport = withParameters{cfg.HttpClient.Transport, parameters}
	}
	return client, err
}

type withParameters struct {
	next       http.RoundTripper
	parameters url.Values
}

func (t withParameters) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	q := r.URL.Query()
	maps.Copy(q, t.parameters)
	r.URL.RawQuery = q.Encode()
	return t.next.RoundTrip(r)
}
