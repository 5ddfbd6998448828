package httpapi

import (
	"net/http"
	"net/url"
	"strings"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fields"
)

// tenancies are the parameters and headers that select a namespace, partition, peer or
// sameness group.
var tenancies = []struct{ parameter, header, why string }{
	{"ns", "X-Consul-Namespace", "Namespaces are a Consul Enterprise feature"},
	{"partition", "X-Consul-Partition", "Partitions are a Consul Enterprise feature"},
	{"peer", "", "there are no cluster peers"},
	{"sameness-group", "", "sameness-groups are an enterprise-only feature"},
}

// refuseTenancy rejects requests for a non-default namespace, partition, peer or sameness group.
// Such requests would otherwise silently read and modify the default tenant's data.
func refuseTenancy(r *http.Request) error {
	if !strings.HasPrefix(r.URL.Path, "/v1/") {
		return nil
	}
	var query url.Values
	if r.URL.RawQuery != "" {
		query = r.URL.Query()
	}
	for _, t := range tenancies {
		for _, value := range query[t.parameter] {
			if !fields.IsDefault(value) {
				return edge.BadRequest(`Invalid query parameter: "` + t.parameter + `" - ` + t.why)
			}
		}
		if t.header != "" && !fields.IsDefault(r.Header.Get(t.header)) {
			return edge.BadRequest(`Invalid header: "` + t.header + `" - ` + t.why)
		}
	}
	return nil
}
