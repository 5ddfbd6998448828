package authority_test

import (
	"crypto/x509"
	"flag"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/mesh/leaf"
	"consul.internal/model/ca"
	"consul.internal/test/harness"
)

var days = flag.Int("ca.days", 60, "length of TestYear in days of fake time, at least 60")

// TestYear checks every hour that each of 20 services has a chain that every agent of three
// datacenters accepts. Servers stop in turns, the primary datacenter is cut off for a month,
// and rotates its root twice meanwhile.
func TestYear(t *testing.T) {
	harness.Long(t, "sixty days of fake time")
	harness.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		dcs := []*datacenter{w.datacenter("dc1"), w.datacenter("dc2"), w.datacenter("dc3")}
		agents := []*agent{dcs[0].agent(), dcs[0].agent(), dcs[1].agent(), dcs[2].agent()}
		away := (*days - 40) / 20 * 10 // in a year, the intermediates become due during that month
		type pair struct {
			*leaf.Leaf
			*leaf.Roots
		}
		until, serials, signers := map[pair]time.Time{}, map[string]bool{}, map[string]bool{}
		for hour := range *days * 24 {
			for i, d := range dcs {
				outages(d, hour, i)
			}
			switch hour {
			case away * 24:
				w.update(func() { w.cut = true })
			case (away + 1) * 24, (away + 11) * 24:
				must(t, dcs[0].configure(ca.Consul, values{"RootGeneration": hour}))
			case (away + 30) * 24:
				if n := len(agents[0].roots().Roots.Roots); n != 3 {
					t.Errorf("%d roots before the WAN returns, want 3", n)
				}
				w.update(func() { w.cut = false })
			}
			if hour%100 == 99 {
				agents[hour/100%len(agents)].restart()
			}
			for i := range 20 {
				l := agents[i%len(agents)].leaf(fmt.Sprint("service-", i))
				serials[l.TLS.Leaf.SerialNumber.String()], signers[l.TLS.Leaf.Issuer.CommonName] = true, true
				for _, peer := range agents {
					p := pair{l, peer.roots()}
					if until[p].IsZero() {
						until[p] = validUntil(t, l, p.Roots)
					}
					if time.Until(until[p]) < time.Hour {
						t.Fatalf("day %d: %s would not accept %s before the next check", hour/24, peer.dc.name, l.ID.URI())
					}
				}
			}
			time.Sleep(time.Hour)
		}
		for _, a := range agents {
			if r := a.roots(); len(r.Roots.Roots) != 1 || r.ActiveRootID != dcs[0].stored().Roots.ActiveRootID {
				t.Errorf("%s has %d roots at the end, want only the newest", a.dc.name, len(r.Roots.Roots))
			}
		}
		if most := 20 * (*days*24/35 + 5); len(serials) > most {
			t.Errorf("%d leaves were signed, want at most %d", len(serials), most)
		}
		t.Logf("%d days: %d leaves of %d signers, %d chains verified", *days, len(serials), len(signers), len(until))
	})
}

// outages repeats every ten days: one server is down for five days, a second one for the last
// two and a half of them, and later all three for a day.
func outages(d *datacenter, hour, turn int) {
	down, changes := map[int]int{12: 1, 72: 2, 132: 0, 180: 3, 204: 0}[hour%240]
	if up := []bool{true, true, true}; changes {
		for i := range down {
			up[(hour/240+turn+i)%3] = false
		}
		d.run(up...)
	}
}

// validUntil returns when the last path from a leaf to the roots ends.
func validUntil(t *testing.T, l *leaf.Leaf, roots *leaf.Roots) (last time.Time) {
	chain, err := ca.ParseChain(l.CertPEM)
	must(t, err)
	paths, err := chain[0].Verify(x509.VerifyOptions{Roots: roots.Pool, Intermediates: ca.Pool(chain[1:]...)})
	if err != nil {
		t.Fatalf("at %s, verifying the certificate of %s failed: %v", time.Now(), l.ID.URI(), err)
	}
	for _, path := range paths {
		if end := slices.MinFunc(path, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter; end.After(last) {
			last = end
		}
	}
	return last
}
