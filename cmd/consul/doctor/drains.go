package doctor

import (
	"context"
	"time"

	"consul.internal/model/catalog"
)

// drains names the active drains of the agent's datacenter, because they explain instances that are missing in DNS.
func (p *checker) drains(ctx context.Context) {
	if !p.hasLeader {
		return
	}
	var active []*catalog.Drain
	if err := p.get(ctx, "/v1/drains", &active); err != nil {
		return // the token lacks operator:read, or the release has no drains
	}
	for _, d := range active {
		p.advise("drains", "if the work is done, run: consul drain cancel "+d.ID,
			"a drain takes %s out of the answers until %s", d.Selection(), d.Until.UTC().Format(time.RFC3339))
	}
}
