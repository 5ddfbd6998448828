package preview

import (
	"fmt"
	"slices"
	"strings"

	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
)

// EvidentRisks returns the risks that c poses regardless of the current state. They are used when the servers cannot compute an Effect.
func (c *Change) EvidentRisks() []string {
	switch {
	case c.Entry != nil:
		return StaleLimit(c.Entry.Put)
	case c.Zone != nil && c.Zone.Create && c.Zone.Settings != nil:
		return Hiding(c.Zone.Name, *c.Zone.Settings)
	}
	return nil
}

// StaleLimit returns the risk of a traffic policy "*" that sets MaxStale, or nil. e may be nil.
func StaleLimit(e *configentry.Entry) []string {
	p := configentry.EffectivePolicy("", nil, e)
	if p == nil || p.MaxStale <= 0 || e.Name != catalog.AllServices {
		return nil
	}
	return []string{fmt.Sprintf(`MaxStale on "*" makes the names of all services fail when an agent has had no servers for %s; `+
		"set it only for the services that need it", p.MaxStale)}
}

// RemoteNames returns the risk of a change that narrows Everywhere, or nil. A preview cannot list the affected names, because they
// are not in the local catalog. Either entry may be nil.
func RemoteNames(before, after *configentry.Entry) []string {
	reached := func(e *configentry.Entry) []string {
		if e == nil || e.Body.TrafficPolicy == nil || !e.Body.TrafficPolicy.Everywhere || e.Body.TrafficPolicy.Failover == nil {
			return nil
		}
		return slices.Clone(*e.Body.TrafficPolicy.Failover)
	}
	kept := reached(after)
	lost := slices.DeleteFunc(reached(before), func(dc string) bool { return slices.Contains(kept, dc) })
	if len(lost) == 0 || slices.Contains(kept, catalog.Nearest) {
		return nil
	}
	return []string{fmt.Sprintf(`Everywhere on "*" no longer leads to %s, so the services that run only there have no answer elsewhere`,
		strings.Join(lost, ", "))}
}

// Loss returns the risk of a write that deletes more than a third of a zone's records, or nil. Deleting a single record does not count.
func Loss(zone string, deleted, records int) []string {
	if deleted < 2 || 3*deleted <= records {
		return nil
	}
	return []string{fmt.Sprintf("this deletes %d of the %d records of DNS zone %s", deleted, records, dnszone.Display(zone))}
}

// Hiding returns the risk of a zone that hides a top-level domain, or nil. Domains that are customary in private networks do not count.
func Hiding(zone string, s dnszone.Settings) []string {
	name := dnszone.Display(zone)
	private := strings.Fields("consul corp example home internal intranet invalid lan local localdomain private test")
	if s.FallThrough || strings.Contains(name, ".") || slices.Contains(private, name) {
		return nil
	}
	return []string{fmt.Sprintf("DNS zone %s hides a top-level domain: the agents no longer ask the recursors for any name that ends in .%[1]s", name)}
}
