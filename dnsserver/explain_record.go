package dnsserver

import (
	"cmp"
	"fmt"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/dnszone"
)

// ExplainedRecord describes how a name matched in a user-defined DNS zone.
type ExplainedRecord struct {
	Zone    string
	Match   string   // "exact", "wildcard", "delegation", "dname" or "missing"
	Name    string   // the owner of the records; for "missing", the closest name that exists
	Records []string // the name's records in this datacenter, such as "ALIAS web.service.consul. (in dc1 only)"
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
			if s.Type != dnszone.SOA { // omit the SOA record, whose stored data lacks the serial
				out.Records = append(out.Records, fmt.Sprintf("%s %s%s", s.Type, text, where))
			}
		}
	}
	return out
}
