package trust

import (
	"crypto/x509"
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func epoch() time.Time { return time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC) }

func founder() *Identity {
	return must(Found(Founder{Name: "fra1", Datacenter: "fra", Domain: "consul"}, epoch()))
}

func parsed(chain ...[]byte) []*x509.Certificate {
	return must(x509.ParseCertificates(slices.Concat(chain...)))
}

// certified returns a machine with a new key and its chain.
func certified(l *Ledger, site Site, server bool) (*Machine, []*x509.Certificate) {
	chain := parsed(must(l.Certify(&Machine{Name: "m", Site: site, Server: server}, must(parseKey(must(NewKey()))).Public(), epoch()))...)
	return claimOf(chain), chain
}

func TestPermit(t *testing.T) {
	hub, ams, shop := founder(), NewSite("ams", false), NewSite("shop", true)
	chainOf := func(site Site, server bool) []*x509.Certificate {
		_, chain := certified(hub.Ledger, site, server)
		return chain
	}
	branch, branchChain := certified(hub.Ledger, shop, true)
	stolen, stolenChain := certified(hub.Ledger, hub.Self.Site, false)
	gone := NewSite("gone", false)
	hub.Ledger = hub.Ledger.Merge(Of(branch)).Merge(Revoking([]*Machine{stolen}, epoch())).
		Merge(&Ledger{RevokedSites: map[string]time.Time{gone.ID: epoch()}})
	for name, c := range map[string]struct {
		chain        []*x509.Certificate
		direct, link bool
	}{
		"own client":                 {chainOf(hub.Self.Site, false), true, true},
		"remote server":              {chainOf(ams, true), true, true},
		"remote client":              {chainOf(ams, false), false, false},
		"branch":                     {branchChain, false, true},
		"unknown branch":             {chainOf(NewSite("other", true), true), false, false},
		"intermediate as a leaf":     {branchChain[1:], false, false},
		"revoked machine":            {stolenChain, false, false},
		"new key of a revoked site":  {chainOf(gone, true), false, false},
		"another site with our name": {chainOf(NewSite("fra", false), true), false, false},
	} {
		if direct, link := hub.Permit(c.chain, false), hub.Permit(c.chain, true); (direct == nil) != c.direct || (link == nil) != c.link {
			t.Errorf("%s: direct %v, link %v", name, direct, link)
		}
	}
}

func TestBranchCannotPoseAsAnotherSite(t *testing.T) {
	hub := founder()
	issuer := must(hub.Ledger.IssuerOf(NewSite("shop", true), epoch()))

	_, chain := certified(&Ledger{Domain: "consul", Roots: hub.Ledger.Roots, Issuer: issuer}, hub.Self.Site, true)
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: epoch()}
	options.Intermediates.AddCert(chain[1])
	options.Roots.AddCert(chain[2])
	if _, err := chain[0].Verify(options); err == nil || !must(hub.Ledger.Recognize(chain)).Site.Branch {
		t.Error("a leaf with the hub's name counts for the hub")
	}

	posing := &Ledger{Domain: "consul", Roots: []Root{hub.Ledger.Roots[0], {Cert: issuer.Cert}}, RootKey: issuer.Key}
	_, chain = certified(posing, hub.Self.Site, true)
	for _, forged := range [][]*x509.Certificate{chain, {chain[0], chain[1], chain[3]}} {
		if m, err := hub.Ledger.Recognize(forged); err == nil {
			t.Errorf("an intermediate that the branch has signed counts for %+v", m)
		}
	}
}

func TestBranchSpeaksOnlyForItself(t *testing.T) {
	hub := founder()
	branch, _ := certified(hub.Ledger, NewSite("shop", true), true)
	hub.Ledger = hub.Ledger.Merge(Of(branch))
	if part := hub.Ledger.For(&hub.Self, branch); part.RootKey != nil || part.WAN.Keys != nil || part.LAN.Keys != nil {
		t.Error("a branch gets a secret")
	}
	forged := hub.Ledger.Merge(must(hub.Ledger.NextRoot(epoch(), false))).Merge(Revoking([]*Machine{&hub.Self}, epoch()))
	forged.WAN, forged.RevokedSites = forged.WAN.Rotate(9), map[string]time.Time{hub.Self.Site.ID: epoch()}
	promoted := *branch
	promoted.Site.Branch, promoted.Key = false, "aa"
	forged.Servers[promoted.ID()], forged.Servers["misfiled"], forged.Servers["nil"] = &promoted, branch, nil
	if hub.Ledger.Merge(forged.For(branch, &hub.Self)) != hub.Ledger {
		t.Error("the branch has changed the hub's ledger")
	}
	flood := Of()
	for range 2 * maxBranchServers {
		m := *branch
		m.Key = KeyID(random(8))
		flood.Servers[m.ID()] = &m
	}
	if n := len(hub.Ledger.Merge(flood.For(branch, &hub.Self)).Servers); n != maxBranchServers+1 {
		t.Errorf("the ledger has %d servers", n)
	}
}

func TestReplacedRoot(t *testing.T) {
	id := founder()
	old := id.Ledger
	recorded, recordedChain := certified(old, id.Self.Site, false)
	_, strayChain := certified(old, id.Self.Site, true)
	id.Ledger = old.Merge(Of(recorded)).Merge(must(old.NextRoot(epoch(), false)))
	_, newChain := certified(id.Ledger, id.Self.Site, true)
	must(id.Ledger.Recognize(recordedChain))
	must(old.Recognize(newChain))
	if _, err := id.Ledger.Recognize(strayChain); err == nil {
		t.Error("the former root can still add a server")
	}
	if len(id.Ledger.Trusted(epoch())) != 2 || len(id.Ledger.Merge(old).Trusted(epoch().Add(RootOverlap))) != 1 || !id.NeedsRenewal(epoch()) {
		t.Error("the former root must retire after the overlap, and its certificates must be renewed")
	}
	foreign := founder().Ledger
	if old.Merge(foreign.Merge(must(foreign.NextRoot(epoch(), false)))) != old {
		t.Error("another federation's ledger was merged")
	}
}

func TestOrderOfMerges(t *testing.T) {
	id := founder()
	l := id.Ledger
	m, _ := certified(l, id.Self.Site, false)
	parts := []*Ledger{
		Of(m), Revoking([]*Machine{m}, epoch()), must(l.NextRoot(epoch(), false)), must(l.NextRoot(epoch(), false)),
		{WAN: l.WAN.Rotate(2)}, {WAN: l.WAN.Rotate(2)}, {Cancelled: map[string]time.Time{"a": epoch()}}, l,
	}
	results, chance := map[string]bool{}, rand.New(rand.NewPCG(1, 2))
	for range 100 {
		merged := l
		for _, i := range chance.Perm(len(parts)) {
			merged = merged.Merge(parts[i])
		}
		results[string(must(json.Marshal(merged)))] = true
		if !merged.IsRevoked(m) || merged.Merge(merged) != merged {
			t.Fatal("the revocation is lost, or a merge with itself changes the ledger")
		}
	}
	if len(results) != 1 || len(l.Clients) > 0 {
		t.Errorf("%d results; the first ledger has %d clients", len(results), len(l.Clients))
	}
}

func TestTimeOfRenewal(t *testing.T) {
	id := founder()
	for age, want := range map[time.Duration]bool{19 * day: false, 40 * day: true, -60 * 365 * day: false} {
		if id.NeedsRenewal(epoch().Add(age)) != want {
			t.Errorf("at the age %s: want %t", age, want)
		}
	}
	if err := id.SignOwn(epoch().Add(1000 * day)); err != nil || !id.NeedsRenewal(epoch().Add(day)) {
		t.Errorf("a certificate from a wrong clock is kept: %v", err)
	}
}

func FuzzParseCode(f *testing.F) {
	code := &Code{Secret: make([]byte, secretSize), Root: "ab", Datacenter: "fra", Servers: []string{"10.0.0.1:8300", "[::1]:8300"}}
	text := code.Encode()
	if got, err := ParseCode("\ufeff'" + text[:20] + "\r\n  " + text[20:] + "'\n"); err != nil || !reflect.DeepEqual(got, code) {
		f.Errorf("got %+v, %v", got, err)
	}
	for n := len(codePrefix); n < len(text); n++ {
		if _, err := ParseCode(text[:n]); err == nil || !strings.Contains(err.Error(), "cut short") {
			f.Errorf("the first %d bytes: %v", n, err)
		}
	}
	f.Add(text)
	f.Fuzz(func(t *testing.T, text string) {
		if code, err := ParseCode(text); err == nil && !reflect.DeepEqual(must(ParseCode(code.Encode())), code) {
			t.Error("the code has changed")
		}
	})
}

func TestWinnerOfATieIsNews(t *testing.T) {
	loser, winner := &Ledger{WAN: NewKeyring([]string{"a"}, 0)}, &Ledger{WAN: NewKeyring([]string{"b"}, 0)}
	if !winner.HasNewsFor(loser) || loser.HasNewsFor(winner) || winner.HasNewsFor(winner) {
		t.Error("of two keyrings of one generation, only the one that wins a merge must be news")
	}
}

func TestCodeAmongOtherText(t *testing.T) {
	code := &Code{Secret: make([]byte, secretSize), Root: "r", Datacenter: "fra", Servers: []string{"10.0.0.1:8300"}}
	text := code.Encode()
	const said = "Invitation 1a2b is for one client agent of fra.\nThe machine must be able to reach 10.0.0.1:8300.\n"
	for _, file := range []string{said + text + "\n", text + "\n" + said, said + text[:30] + "\r\n" + text[30:] + "\nRegards", "A='" + text + "'"} {
		if got, err := ParseCode(file); err != nil || !reflect.DeepEqual(got, code) {
			t.Errorf("ParseCode(%q) = %+v, %v", file, got, err)
		}
	}
	code.Secret[0]++
	for file, want := range map[string]string{said: "not an invitation", said + text[:30]: "cut short", text + "\n" + code.Encode(): "several"} {
		if _, err := ParseCode(file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ParseCode(%q): %v, want %q", file, err, want)
		}
	}
}
