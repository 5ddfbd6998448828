package dns

import (
	"strings"
	"testing"
)

func TestForwardedZoneCommands(t *testing.T) {
	s := startSession(t)
	s.run(1, "zone create -forward= ad.example", "-forward names no server")
	s.run(1, "zone create -forward=10.0.0 ad.example", "not an IP address")
	s.run(1, "zone create -forward=dc1.ad.example ad.example", "neither an IP address nor a service")
	s.run(1, "zone create -forward=127.0.0.9 consul", "is the agent's domain")
	s.run(1, "zone create -forward-in=dc2=127.0.0.9 ad.example", "no server is given")
	s.run(1, "zone create -forward=127.0.0.9 -fall-through ad.example", "cannot fall through")
	s.run(0, "zone list", "No DNS zone was found.")

	s.run(0, "zone create -forward=127.0.0.9,tls://127.0.0.10 ad.example", "was created", "others are not")
	s.run(0, "zone create -forward=127.0.0.9:53 -forward=tls://127.0.0.10 ad.example", "exists already")
	s.run(0, "zone update -forward=none.service.consul -forward-in=DC9=127.0.0.11 ad.example", "was updated", "no datacenter dc9", "does not exist yet")
	s.run(0, "zone update -forward=127.0.0.9 ad.example", "was updated")
	s.run(0, "zone list", "forwarded 127.0.0.9:53 dc9=127.0.0.11:53")
	s.run(0, "zone update -forward-in=dc9= ad.example", "was updated")
	s.run(1, "zone update -forward= ad.example", "needs at least one server")
	s.run(1, "record set pc.ad.example A 10.0.0.1", "is forwarded to 127.0.0.9:53, and has no records here")
	s.run(0, "zone delete ad.example", "was deleted")
}

// TestZonesWithoutRecordsHere checks that no reader takes a forwarded zone, or one that has not been copied, for an empty one.
func TestZonesWithoutRecordsHere(t *testing.T) {
	s := startSession(t)
	_, primary := s.primary("new.example.", 1)
	s.run(0, "zone create -forward=127.0.0.9 ad.example")
	s.run(1, "zone create "+primary+s.keyFile("AAAA")+" new.example", "was created")
	s.run(0, "record set git.consul A 10.0.0.1")
	file := s.file("a 60 A 10.0.0.1\n")
	for zone, why := range map[string]string{"ad.example": "is forwarded to 127.0.0.9:53", "new.example": "has not been copied"} {
		for _, line := range []string{
			"zone export " + zone, "record list " + zone, "record list a." + zone, "zone import -dry-run " + zone + " " + file,
			"zone import -yes " + zone + " " + file,
		} {
			if out := s.run(1, line, why); out != "" {
				t.Errorf("%s prints %q", line, out)
			}
		}
	}
	if out := s.run(0, "record list", "git.consul", "new.example has not been copied"); strings.Contains(out, ".example") {
		t.Errorf("the list has records that were made up:\n%s", out)
	}
}
