package doctor

import (
	"context"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/configentry"
	"consul.internal/model/intention"
)

// trials names the services whose intentions are on trial, because every service of the mesh can connect to them.
func (p *checker) trials(ctx context.Context) {
	var entries []*configentry.Entry
	q := (&api.QueryOptions{AllowStale: true}).WithContext(ctx) // a trial goes on without a leader
	if _, err := p.client.Raw().Query("/v1/config/"+configentry.KindServiceIntentions, &entries, q); err != nil {
		return // other checks report that no server answers
	}
	for _, e := range entries {
		if t := intention.TrialOf(e); t.Running(time.Now()) {
			p.advise("intentions", "when the log names no more callers to allow, run: consul intention trial -end "+e.Name,
				"the intentions of %s are on trial: denied connections are let through until %s", e.Name, t)
		}
	}
}
