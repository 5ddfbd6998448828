package packaged_test

import (
	"os"
	"testing"
	"time"

	"consul.internal/test/lab"
)

func TestClientFileBesidePackagedOne(t *testing.T) {
	t.Parallel()
	for name, tried := range map[string]int{"new": 0, "tried": 1} {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				for range tried {
					s.try("w", func() {})
				}
				s.startThree()
				s.configure("w", "local.hcl", joinAll+`service { name = "web" }`)
				s.wantRefusal("w")
				s.wantRefusal("w")
				if _, err := os.Stat(s.Nodes["w"].Dir()); tried == 0 && err == nil {
					s.T.Error("a refused start has created the data directory")
				}
				s.Now("a refusal moves nothing", s.hasSetAside("w", 0))

				s.write("w", "role.hcl", "server = false")
				s.Up("w")
				s.Eventually(lab.Recovery, "it is a client agent", s.answers("a", "web.service", "w"), s.answers("w", "consul.service", "abc"),
					s.hasSetAside("w", tried))
			})
		})
	}
}

// TestFirstServerSharesFileOfClients ends the refusal with a count of its own.
func TestFirstServerSharesFileOfClients(t *testing.T) {
	withSite(t, func(s *site) {
		s.configure("a", "local.hcl", joinAll)
		s.wantRefusal("a")
		s.write("a", "role.hcl", "bootstrap_expect = 1")
		s.configure("w", "local.hcl", joinAll+"server = false")
		s.Up("a", "w")
		s.Eventually(lab.Recovery, "one cluster", s.answers("w", "consul.service", "a"), s.answers("a", "w.node", "w"))
	})
}

func TestCountBesidePackagedFile(t *testing.T) {
	withSite(t, func(s *site) {
		for _, key := range []string{"a", "b", "c"} {
			s.try(key, func() {})
			s.configure(key, "local.hcl", joinAll+"bootstrap_expect = 3")
		}
		s.Up("a", "b", "c")
		s.Eventually(time.Minute, "one cluster", s.answers("a", "consul.service", "abc"), s.answers("c", "b.service", "b"))
	})
}
