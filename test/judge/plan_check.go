package judge

import (
	"fmt"
	"slices"

	"consul.internal/test/judge/model"
)

// maxMilliseconds limits the times of a step to an hour.
const maxMilliseconds = 3_600_000

// check returns an error for a plan that was written wrongly. Such a plan could pass without a test, or blame the product.
func (p *Plan) check() error {
	if err := p.Layout.check(); err != nil {
		return err
	}
	if len(p.Rounds) == 0 {
		return fmt.Errorf("the plan has no Rounds")
	}
	for i, r := range p.Rounds {
		if !p.Layout.has(r.Focus) || len(r.Steps) == 0 {
			return fmt.Errorf("round %d needs Steps, and a Focus from 0 to %d", i+1, len(p.Layout.Servers)-1)
		}
		for _, s := range r.Steps {
			switch k, known := kindNamed(s.Kind); {
			case !known:
				return fmt.Errorf("round %d has the unknown step %q: see test/judge/kinds.go", i+1, s.Kind)
			case !k.fits(&p.Layout):
				return fmt.Errorf("round %d has the step %q, which does not fit the layout: see test/judge/kinds.go", i+1, s.Kind)
			case min(s.After, s.Lasts) < 0 || max(s.After, s.Lasts) > maxMilliseconds:
				return fmt.Errorf("round %d has the step %q with a negative time, or one above %d ms", i+1, s.Kind, maxMilliseconds)
			case k.class == episode && len(slices.DeleteFunc(slices.Clone(r.Steps), fitsEpisode)) > 1:
				return fmt.Errorf("round %d has the episode %q, which needs a round to itself", i+1, s.Kind)
			case s.Kind == rootReplaced && slices.ContainsFunc(r.Steps, needsPresentRoot):
				return fmt.Errorf("round %d replaces the root, so its backups are useless for init -restore", i+1)
			case k.class != fault && s.Lasts > 0:
				return fmt.Errorf("round %d has the step %q with Lasts, which only a fault can have", i+1, s.Kind)
			}
		}
	}
	return nil
}

func (l *Layout) check() error {
	unknown := func(dc model.Datacenter) bool { return !l.has(dc) }
	switch {
	case len(l.Servers) == 0 || l.datacenters() > model.Datacenters || slices.ContainsFunc(l.Servers, func(n int) bool { return n != 1 && n != 3 }):
		return fmt.Errorf("the layout has the Servers %v, but needs 1 or 3 for each of 1 to %d datacenters", l.Servers, model.Datacenters)
	case unknown(l.Hub) || slices.ContainsFunc(slices.Concat(l.Linked, l.Zoneless), unknown):
		return fmt.Errorf("the layout's Hub, Linked and Zoneless need numbers from 0 to %d", len(l.Servers)-1)
	case slices.Contains(l.Linked, l.Hub) || (linked(l) && !l.TLS):
		return fmt.Errorf("the layout's Linked needs TLS, and must not have the Hub")
	case l.Enrolled && (!l.TLS || !l.Replicates || l.Encrypted):
		return fmt.Errorf("the layout's Enrolled needs TLS and Replicates, and replaces Encrypted")
	case l.Enrolled && (len(l.Zoneless) > 0 || l.Hub != dc1):
		return fmt.Errorf("the layout's Enrolled rules out Zoneless, and needs the Hub 0")
	case hasUplink(l) && (len(l.remote()) > 1 || !several(l) || unknown(l.remote()[0]) || l.isTransit(l.remote()[0])):
		return fmt.Errorf("the layout may have one of several datacenters in Far or Narrow, but not a Hub between two others")
	case l.Upgraded && !l.Compacted:
		return fmt.Errorf("the layout's Upgraded needs Compacted")
	case l.Steered && !l.Asked:
		return fmt.Errorf("the layout's Steered needs Asked")
	case l.Proxied && !l.Asked:
		return fmt.Errorf("the layout's Proxied needs Asked")
	case (l.Waited || l.Surveyed || l.Cached || l.Recorded) && !l.Asked:
		return fmt.Errorf("the layout's Waited, Surveyed, Cached and Recorded need Asked")
	case l.Listed && !l.Proxied:
		return fmt.Errorf("the layout's Listed needs Proxied")
	}
	return nil
}

func (l *Layout) has(dc model.Datacenter) bool { return dc >= 0 && dc < l.datacenters() }
