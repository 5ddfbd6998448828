package query

import (
	"fmt"
	"strings"

	"consul.internal/model/catalog"
)

// Excluded returns the reason the query rejects instance i, or "" if the query selects it.
func (s *Service) Excluded(i *catalog.Instance) string {
	for _, c := range i.Checks {
		switch status := s.status(&catalog.Instance{Checks: []*catalog.Check{c}}); {
		case status == catalog.Critical:
			return fmt.Sprintf("check %q is critical", c.CheckID)
		case status == catalog.Warning && s.OnlyPassing:
			return fmt.Sprintf("check %q is warning, and the query has OnlyPassing", c.CheckID)
		}
	}
	for _, tag := range s.Tags {
		switch tag, not := strings.CutPrefix(tag, "!"); {
		case not && i.HasTag(tag):
			return fmt.Sprintf("it has the tag %q, which the query excludes", tag)
		case !not && !i.HasTag(tag):
			return fmt.Sprintf("it does not have the tag %q", tag)
		}
	}
	switch {
	case !holds(i.Node.Meta, s.NodeMeta):
		return "its node does not have the query's NodeMeta"
	case !holds(i.Service.Meta, s.ServiceMeta):
		return "it does not have the query's ServiceMeta"
	}
	return ""
}
