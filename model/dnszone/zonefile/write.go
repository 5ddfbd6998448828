package zonefile

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"

	"consul.internal/model/dnszone"
)

// Write writes a zone file. ALIAS and per-datacenter records are written as special comments, which only Read understands.
func Write(to io.Writer, l *dnszone.Listing) error {
	w := bufio.NewWriter(to) // Flush returns the first error
	origin := l.Zone.Name + "."
	_, _ = fmt.Fprintf(w, "$ORIGIN %s\n", origin)
	if slices.ContainsFunc(l.Records, func(r dnszone.Record) bool { return special(r.Type, r.Datacenter) }) {
		_, _ = fmt.Fprintf(w, "; Lines that begin with %q are records for \"consul dns zone import\". Other programs skip them.\n", ownMark)
	}
	for _, r := range l.Records {
		// Skip the generated SOA and NS records of a zone with the same name as the agent's domain. An import could not write them.
		if r.Made && len(r.Data) > 0 && strings.HasPrefix(r.Data[0], "ns."+origin) {
			continue
		}
		mark, ttl := "", ""
		if special(r.Type, r.Datacenter) {
			mark = ownMark
		}
		if r.Datacenter != "" {
			mark += onlyIn + r.Datacenter + " "
		}
		if r.TTL != nil {
			ttl = fmt.Sprint(*r.TTL)
		}
		name := strings.TrimSuffix(r.Name, "."+l.Zone.Name)
		switch {
		case r.Name == l.Zone.Name:
			name = "@"
		case name[0] == '$', strings.HasPrefix(name, onlyIn): // would be misread as a directive or as onlyIn
			name = `\` + name
		}
		for _, data := range r.Data {
			_, _ = fmt.Fprintf(w, "%-23s %-6s IN %-6s %s\n", mark+name, ttl, r.Type, data)
		}
	}
	return w.Flush()
}
