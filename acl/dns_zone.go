package acl

import (
	"fmt"
	"slices"
	"strings"

	"consul.internal/model/dnszone"
)

// zoneKey returns the labels of a DNS zone in reverse order, each followed by a dot. This lets a prefix rule match a zone and all
// zones below it. The key of the root zone is empty.
func zoneKey(name string) string {
	canonical, err := dnszone.ParseName(name)
	if err != nil { // only the rule for all zones applies to an empty or invalid name
		return ""
	}
	var key strings.Builder
	parent := ""
	for _, above := range slices.Backward(slices.Collect(dnszone.Upwards(canonical))) {
		key.WriteString(strings.TrimSuffix(above, parent))
		parent = above
	}
	return key.String()
}

// addZone validates one dns_zone block and merges it into r.
func (r *Rules) addZone(name string, rule rule) error {
	if name != "" {
		canonical, err := dnszone.ParseName(name)
		if err != nil {
			return fmt.Errorf("Invalid dns_zone policy: %v", err)
		}
		if dnszone.IsWildcard(canonical) {
			return fmt.Errorf(`Invalid dns_zone policy: %q has a wildcard: a rule covers the zones below its own, and "" covers all`, name)
		}
		name = strings.TrimSuffix(canonical, ".")
	}
	return r.add(DNSZone, true, name, rule)
}

// impliedZones returns the access that a built-in policy grants to all DNS zones. The policy text omits this rule, because it must equal
// the text that clusters have stored.
func (p *Policy) impliedZones() Access {
	switch {
	case p.ID == ManagementID:
		return Write
	case p.ID == ReadOnlyID, strings.HasSuffix(p.ID, syntheticSuffix) && p.Rules == dnsRules():
		return Read
	}
	return None
}

// dnsRules returns the text of the template builtin/dns.
func dnsRules() string {
	return ruleBlock("node_prefix", "", Read) + ruleBlock("service_prefix", "", Read) + ruleBlock("query_prefix", "", Read)
}

// Parse returns the rules of p, including those that a built-in policy implies.
func (p *Policy) Parse() (*Rules, error) {
	r, err := Parse(p.Rules)
	if a := p.impliedZones(); err == nil && a != None {
		r.names[DNSZone].set(true, "", a)
	}
	return r, err
}
