package configentry

import (
	"fmt"

	"consul.internal/internal/filter"
)

// CheckShape returns an error if e's subset filters are too expensive to parse. Call it on entries from requests, before Prepare.
func (e *Entry) CheckShape() error {
	if e.Body.ServiceResolver == nil {
		return nil
	}
	var filters []string
	for _, s := range e.Body.ServiceResolver.Subsets {
		filters = append(filters, s.Filter)
	}
	if err := filter.CheckLimits(filters...); err != nil {
		return fmt.Errorf("Subsets: %w", err)
	}
	return nil
}
