package situation

import (
	"context"

	"consul.internal/httpapi/steered"
	"consul.internal/model/condition"
	"consul.internal/steer"
)

// readThresholds adds a finding for each service whose clients get failing instances because of LastResortBelow. The token can
// already see that these services are degraded. As in impactOf, the lookups ignore the token's permissions.
func (r *reportBuilder) readThresholds(ctx context.Context, services []string) {
	unique := followed(services)
	below := make([]bool, len(unique))
	var steps []func(context.Context)
	for i, name := range unique {
		steps = append(steps, func(ctx context.Context) {
			s := r.Survey(ctx, steered.SurveyRequest{Service: name, Datacenter: r.Datacenter, Unfiltered: true})
			below[i] = s.Resort == steer.ResortBelow
		})
	}
	together(ctx, impactTimeout, steps...)
	for i, name := range unique {
		if below[i] {
			r.add(Finding{problem: condition.BelowThreshold, Subject: name,
				Text: "the share of healthy instances is below LastResortBelow, so clients also get failing instances as a last resort"})
		}
	}
}
