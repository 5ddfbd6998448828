package summary

import "consul.internal/model/catalog"

// Health counts checks or instances by status. Maintenance is planned, and does not count as critical.
type Health struct{ Passing, Warning, Critical, Maintenance int }

// OfCheck returns c's status, or catalog.Maintenance if c is a maintenance mode check.
func OfCheck(c *catalog.Check) catalog.Status {
	if c.IsMaintenance() {
		return catalog.Maintenance
	}
	return c.Status
}

// OfInstance returns i's status, or catalog.Maintenance if i is in maintenance mode, regardless of its other checks.
func OfInstance(i *catalog.Instance) catalog.Status {
	if i.InMaintenance() {
		return catalog.Maintenance
	}
	return i.Status()
}

// Add increments the counter for status s.
func (h *Health) Add(s catalog.Status) {
	switch s {
	case catalog.Critical:
		h.Critical++
	case catalog.Maintenance:
		h.Maintenance++
	case catalog.Warning:
		h.Warning++
	default:
		h.Passing++
	}
}

// All returns the total of all statuses.
func (h Health) All() int { return h.Passing + h.Warning + h.Critical + h.Maintenance }

// Down reports whether at least one counted item is critical and none is passing or warning.
func (h Health) Down() bool { return h.Critical > 0 && h.Passing+h.Warning == 0 }

// State returns the worst status counted, or "none" if all counts are zero.
func (h Health) State() string { return stateOf(h.severity()) }

func stateOf(severity int) string {
	return [...]string{"critical", "critical", "warning", "maintenance", "none", "passing"}[severity]
}

// severity returns a sort key that orders the worst state first.
func (h Health) severity() int {
	switch {
	case h.Down():
		return 0
	case h.Critical > 0:
		return 1
	case h.Warning > 0:
		return 2
	case h.Maintenance > 0:
		return 3
	case h.Passing == 0:
		return 4
	}
	return 5
}
