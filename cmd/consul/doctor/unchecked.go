package doctor

import (
	"errors"
	"net/http"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/condition"
)

// unchecked reports a read that has failed, for example because its reply is too large. Other checks report a missing leader and
// a token without rights, and Consul may lack the endpoint.
func (p *checker) unchecked(topic, what string, err error) {
	status, _ := errors.AsType[api.StatusError](err)
	if err == nil || !p.hasLeader || status.Code == http.StatusForbidden || status.Code == http.StatusNotFound {
		return
	}
	p.found.Add(condition.Unchecked.Under(topic), "could not check %s: %v", what, err)
}
