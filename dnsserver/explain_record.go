package dnsserver

import (
	"cmp"
	"fmt"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/dnszone"
)

// ExplainedRecord says what a user's DNS zone has for a name.
type ExplainedRecord struct {
	Zone    string
	Match   string   // "exact", "wildcard", "delegation", "dname" or "missing"
	Name    string   // the owner of the records; for "missing", the closest name that exists
	Records []string // all that this datacenter has for that name, such as "ALIAS web.service.consul. (in dc1 only)"
}

func explainRecord(own *authdns.Own) *ExplainedRecord {
	names := map[dnszone.Outcome]string{
		dnszone.Exact: "exact", dnszone.Wildcard: "wildcard", dnszone.Delegated: "delegation", dnszone.Renamed: "dname",
	}
	m := own.Match
	out := &ExplainedRecord{dnszone.Display(own.Zone), cmp.Or(names[m.Outcome], "missing"), dnszone.Display(m.Name), []string{}}
	for _, s := range m.Sets {
		where := ""
		if s.Datacenter != "" {
			where = " (in " + s.Datacenter + " only)"
		}
		for _, text := range s.Texts() {
			if s.Type != dnszone.SOA { // its serial is not stored
				out.Records = append(out.Records, fmt.Sprintf("%s %s%s", s.Type, text, where))
			}
		}
	}
	return out
}
