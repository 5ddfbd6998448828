package clustercopy

import (
	"cmp"
	"net/http"
)

// queries returns the Kind for prepared queries. Unnamed queries are matched by content. Their IDs
// act as secrets and are not shown.
func queries() Kind {
	k := resource{name: "queries", listPath: "/v1/query", path: "/v1/query",
		createMethod: http.MethodPost, idField: "ID", numbered: true, describe: func(c *Cluster, e *entry) {
			e.body.strip("RaftIndex")
			service := e.body.child("Service").strip()
			switch byName(c, e); {
			case e.name != "":
			case e.body.child("Template").text("Type") != "":
				e.key, e.name = "\x00", "(template for all names)"
			default:
				e.key, e.name = "\x00"+canonical("", map[string]any(e.body)), "(without a name, for "+service.text("Service")+")"
			}
			if e.body.text("Session") != "" {
				e.skip = "it belongs to a session: its program creates it again"
			} else if e.body.text("Token") == hiddenSecret {
				e.err = errHidden
			}
			e.err = cmp.Or(e.err, service.scope().Check())
		}}.kind()
	k.path = nil // skip the recheck before writes: reading a single query returns a different JSON shape
	return k
}
