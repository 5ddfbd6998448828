package edge

import (
	"errors"
	"net/http"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/inquiry"
	"consul.internal/model/lookups"
	"consul.internal/rpc"
)

// AskLookups returns the report that the parameters of a request describe. The local leader makes it for the whole federation, so ?dc
// only narrows the names.
func AskLookups(r *http.Request, c rpc.Caller) (*lookups.Report, error) {
	in := lookups.Request{Names: r.URL.Query()["name"], Zone: Parameter(r, "zone"), In: Target(r).Datacenter, Since: lookups.DefaultSince}
	in.Ignore = r.URL.Query()[inquiry.IgnoreParameter]
	var err error
	if in.Unasked, err = Bool(r, "unasked"); err != nil {
		return nil, err
	}
	if in.Brief, err = Bool(r, "brief"); err != nil {
		return nil, err
	}
	if text := Parameter(r, "since"); text != "" {
		if in.Since, err = time.ParseDuration(text); err != nil {
			return nil, BadRequest("?since must be a duration in h, m or s, such as 720h")
		}
	}
	report, err := rpc.Call(r.Context(), c, rpc.LookupsReport, &rpc.LookupsRequest{Target: rpc.Target{Token: Token(r)}, Request: in})
	if errors.Is(err, fault.Invalid) {
		return nil, BadRequest(err.Error())
	}
	return report, err
}
