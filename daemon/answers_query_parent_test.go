package daemon_test

import (
	"testing"
	"time"

	"consul.internal/model/query"
)

// TestParentOfDottedQuery checks that a name with a prepared query below it is NODATA, also if it is a query without instances.
func TestParentOfDottedQuery(t *testing.T) {
	withSites(t, "1s1 1c1", nil, func(s *sites) {
		s.place("1s1", "db", "10.1.0.1")
		s.prepare("1s1", "eu.Primary.db", query.Service{Service: "db"})
		s.prepare("1s1", "primary.db", query.Service{Service: "nothing"})
		s.prepare("1s1", "empty", query.Service{Service: "nothing"})
		time.Sleep(time.Second)
		s.expect("the query", "1s1 1c1", "eu.primary.db.query _eu.primary.db._tcp.query", "NOERROR 10.1.0.1")
		s.expect("its parents", "1s1 1c1", "db.query DB.query.dc1 primary.db.query db._tcp.query primary.db._tcp.query", "NOERROR")
		s.expect("other names", "1s1 1c1", "b.query primary.query eu.query ary.db.query empty.query x.eu.primary.db.query", "NXDOMAIN")
	})
}
