package answers_test

import (
	"testing"
	"time"

	"consul.internal/test/lab"
)

// noFullCopy makes an agent keep only the names that it was asked for.
const noFullCopy = "\nfull_copy { memory_mb = 0 }"

func withoutFullCopy(string) string { return noFullCopy }

// TestUnaskedNamesBehindHub checks that a branch keeps the names of another one, which it reaches only through the hub.
func TestUnaskedNamesBehindHub(t *testing.T) {
	t.Parallel()
	lab.WithLinks(t, "1s1 2s1 2c1 3s1", map[string]string{"2": "1s1", "3": "1s1"}, func(s *lab.Sites) {
		s.PlaceEverywhere()
		s.Place("3s1", "db", "10.9.1.3")
		s.Place("2s1", "db", "10.9.1.2")
		s.Resolver("geo", `"Redirect": {"Service": "db", "Datacenter": "dc3"}`)
		time.Sleep(5 * time.Second) // the full copies arrive and are saved; a query would subscribe to its name
		s.Down("1s1", "3s1", "2s1", "2c1")
		s.Up("2c1")
		s.Expect("without servers", "2c1", "db.service node-db.node", "NOERROR stale 10.9.1.2")
		s.Expect("without servers", "2c1", "nothing.service", "NXDOMAIN stale")
		s.Up("2s1")
		time.Sleep(10 * time.Second) // the agent finds its server; the queries below must be the first ones
		s.Expect("cut off", "2c1 2s1", "web.service.dc1", "NOERROR stale 10.9.0.1")
		s.Expect("cut off", "2c1 2s1", "db.service.dc3 node-db.node.dc3 geo.service.dc1", "NOERROR stale 10.9.1.3")
		s.Expect("cut off", "2c1 2s1", "nothing.service.dc3", "SERVFAIL")
	})
}
