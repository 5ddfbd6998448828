package configentry

import (
	"fmt"

	"consul.internal/internal/shape"
)

// CheckShape returns an error if an entry from a request would cost too much to prepare.
func (e *Entry) CheckShape() error {
	if e.Body.ServiceResolver == nil {
		return nil
	}
	var filters []string
	for _, s := range e.Body.ServiceResolver.Subsets {
		filters = append(filters, s.Filter)
	}
	if err := shape.Filters(filters); err != nil {
		return fmt.Errorf("Subsets: %w", err)
	}
	return nil
}
