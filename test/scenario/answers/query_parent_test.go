package answers_test

import (
	"testing"

	"consul.internal/model/query"
	"consul.internal/test/lab"
)

// TestParentOfDottedQuery checks that a name with a prepared query below it is NODATA, also if it is a query without instances.
func TestParentOfDottedQuery(t *testing.T) {
	lab.WithSites(t, "1s1 1c1", nil, func(s *lab.Sites) {
		s.Place("1s1", "db", "10.1.0.1")
		s.Prepare("1s1", "eu.Primary.db", query.Service{Service: "db"})
		s.Prepare("1s1", "primary.db", query.Service{Service: "nothing"})
		s.Prepare("1s1", "empty", query.Service{Service: "nothing"})
		s.Settle()
		s.Expect("the query", "1s1 1c1", "eu.primary.db.query _eu.primary.db._tcp.query", "NOERROR 10.1.0.1")
		s.Expect("its parents", "1s1 1c1", "db.query DB.query.dc1 primary.db.query db._tcp.query primary.db._tcp.query", "NOERROR")
		s.Expect("other names", "1s1 1c1", "b.query primary.query eu.query ary.db.query empty.query x.eu.primary.db.query", "NXDOMAIN")
	})
}
