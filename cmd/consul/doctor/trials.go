package doctor

import (
	"context"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/condition"
	"consul.internal/model/configentry"
	"consul.internal/model/intention"
)

// trials warns about services whose intentions are in trial mode. A trial lets denied connections through, so any service in the
// mesh can connect.
func (p *checker) trials(ctx context.Context) {
	var entries []*configentry.Entry
	q := (&api.QueryOptions{AllowStale: true}).WithContext(ctx) // a trial stays in effect without a leader
	if _, err := p.client.Raw().Query("/v1/config/"+configentry.KindServiceIntentions, &entries, q); err != nil {
		p.unchecked("intentions", "whether intentions are on trial", err)
		return
	}
	for _, e := range entries {
		if t := intention.TrialOf(e); t.Running(time.Now()) {
			p.found.Add(condition.IntentionsOnTrial.With(e.Name),
				"the intentions of %s are on trial: denied connections are let through until %s", e.Name, t)
		}
	}
}
