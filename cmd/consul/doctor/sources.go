package doctor

import (
	"context"

	"consul.internal/agent/sources"
)

// sources reports on each source of the agent, such as its container engine, and on the objects that the source cannot use.
func (p *checker) sources(ctx context.Context) {
	if p.self == nil {
		return
	}
	var all []sources.Source
	if err := p.get(ctx, "/v1/agent/sources", &all); err != nil {
		return // the release has none
	}
	for _, s := range all {
		switch {
		case s.Error != "":
			p.fault("sources", "remove the cause; the agent retries by itself",
				"%s cannot be read, so its entries stay as they are: %s", s.Name, s.Error)
		case s.Compared.IsZero():
			p.advise("sources", "run consul doctor again in a few seconds", "%s has not been read yet", s.Name)
		default:
			p.ok("sources", "%s is current (entries: %d)", s.Name, s.Entries)
		}
		for _, problem := range s.Problems {
			p.advise("sources", "correct this object; the others are not affected", "%s: %s: %s", s.Name, problem.Object, problem.Error)
		}
		if more := s.Troubled - len(s.Problems); more > 0 {
			p.advise("sources", "the agent's log has a line for each", "%s has further objects with a problem: %d", s.Name, more)
		}
	}
}
