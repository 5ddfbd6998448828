package summary

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"

	"consul.internal/model/catalog"
)

// minOutputSearch is the minimum length of a search term that is matched against the output of checks.
const minOutputSearch = 3

// excerptBytes is how much of a check's output a Finding includes on each side of the match.
const excerptBytes = 40

// Finding is a search result: an instance that listens on the searched address and port, or a check whose output contains the
// search term.
type Finding struct {
	Node, Service, ServiceID string // Service and ServiceID are empty for a node check
	Check                    string // the check's name; empty for an instance
	Excerpt                  string // the check's output around the match
	Status                   catalog.Status
}

// find returns one page of the results for q.Search, which must be lower case, and the total number of results. Instances come
// first, then failing checks, then passing checks.
func (c Catalog) find(q Query) (found []Finding, total int) {
	type match struct {
		instance *catalog.Instance
		check    *catalog.Check
	}
	var first, passing []match
	host, portText, _ := net.SplitHostPort(q.Search) // both are empty on error
	if port, err := strconv.Atoi(portText); err == nil && port > 0 {
		for it := range c.paced(c.Services) {
			for _, i := range it.instances {
				if listensAt(i, host, port) {
					first = append(first, match{instance: i})
				}
			}
		}
	}
	for it := range c.paced(c.Nodes) {
		for _, check := range it.checks {
			switch {
			case len(q.Search) < minOutputSearch || !contains(q.Search, check.ShownOutput()):
			case check.Status == catalog.Passing:
				passing = append(passing, match{check: check})
			default:
				first = append(first, match{check: check})
			}
		}
	}
	all := append(first, passing...)
	for _, m := range page(all, q) {
		if i, k := m.instance, m.check; i != nil {
			found = append(found, Finding{Node: i.Node.Name, Service: i.Service.Name, ServiceID: i.Service.ID, Status: OfInstance(i)})
		} else {
			found = append(found, Finding{k.Node, k.ServiceName, k.ServiceID, cmp.Or(k.Name, k.CheckID), excerpt(k.ShownOutput(), q.Search), OfCheck(k)})
		}
	}
	return found, len(all)
}

// listensAt reports whether i is registered at host and port. An empty host matches any address.
func listensAt(i *catalog.Instance, host string, port int) bool {
	same := func(address string) bool {
		ip := net.ParseIP(host)
		return host == "" || strings.EqualFold(address, host) || (ip != nil && ip.Equal(net.ParseIP(address)))
	}
	s := i.Service
	for _, a := range s.TaggedAddresses {
		if a.Port == port && same(a.Address) {
			return true
		}
	}
	named := slices.ContainsFunc(s.Ports, func(p catalog.ServicePort) bool { return p.Port == port })
	return (s.Port == port || named) && same(cmp.Or(s.Address, i.Node.Address))
}

// excerpt returns the part of output around the first case-insensitive match of lower, which must be lower case.
func excerpt(output, lower string) string {
	at := min(max(0, strings.Index(strings.ToLower(output), lower)), len(output)) // ToLower can change the length in bytes
	from, to := max(0, at-excerptBytes), min(len(output), at+min(len(lower), excerptBytes)+excerptBytes)
	part := strings.ToValidUTF8(output[from:to], "")
	if from > 0 {
		part = "…" + part
	}
	if to < len(output) {
		part += "…"
	}
	return part
}
