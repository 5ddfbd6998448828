package trust

import (
	"math"
	"slices"
	"testing"
	"time"
)

// replaced returns a federation's first server before and after a new root.
func replaced() (before, after *Identity) {
	before = founder()
	after = new(*before)
	after.Ledger = before.Ledger.Merge(must(before.Ledger.NextRoot(epoch(), true)))
	if err := after.SignOwn(epoch()); err != nil {
		panic(err)
	}
	return before, after
}

func TestIsBehind(t *testing.T) {
	before, after := replaced()
	rival := before.Ledger.Merge(must(before.Ledger.NextRoot(epoch(), false)))
	_, rivalChain := certified(rival.Merge(must(rival.NextRoot(epoch(), false))), before.Self.Site, true)
	_, laterChain := certified(after.Ledger.Merge(must(after.Ledger.NextRoot(epoch(), false))), before.Self.Site, true)
	padded := slices.Insert(slices.Clone(before.Chain), 2, after.Ledger.newestRoot().Cert)
	for name, c := range map[string]struct{ got, want bool }{
		"the former root":                {after.Ledger.IsBehind(parsed(before.Chain...)), true},
		"the newest root":                {after.Ledger.IsBehind(parsed(after.Chain...)), false},
		"a later root":                   {after.Ledger.IsBehind(laterChain), false},
		"a longer list of rival roots":   {after.Ledger.IsBehind(rivalChain), true},
		"a copy of the new root's cert.": {after.Ledger.IsBehind(parsed(padded...)), true},
	} {
		if c.got != c.want {
			t.Errorf("IsBehind(a chain with %s) = %t, want %t", name, c.got, c.want)
		}
	}
}

func TestReceiveChecksRoots(t *testing.T) {
	before, after := replaced()
	stranger := founder().Ledger
	for name, o := range map[string]*Ledger{
		"no key":           {Roots: after.Ledger.Roots},
		"the former key":   {Roots: after.Ledger.Roots, RootKey: before.Ledger.RootKey},
		"an unsigned root": {Roots: slices.Concat(after.Ledger.Roots, stranger.Roots), RootKey: stranger.RootKey},
	} {
		if got, _ := before.Ledger.Receive(o, &before.Self); got != before.Ledger {
			t.Errorf("a server has taken a list of roots with %s", name)
		}
	}
}

func TestNewRootDropsClaims(t *testing.T) {
	before, after := replaced()
	thief := must(Recover(backupOf(before), Recovery{Name: "thief", Force: true}, epoch()))
	misled := before.Ledger.Merge(thief.Ledger).Merge(&Ledger{RevokedSites: map[string]time.Time{"0a": epoch()}})
	got, dropped := misled.Receive(after.Ledger, &before.Self)
	if got.RootID() != after.Ledger.RootID() || got.Machine(thief.Self.ID()) != nil || got.IsRevoked(&before.Self) || len(got.RevokedSites) > 0 {
		t.Errorf("the ledger has the servers %v and the revoked sites %v, want those of the new root", got.Servers, got.RevokedSites)
	}
	if got.LAN.Keys[0] == thief.Ledger.LAN.Keys[0] || got.WAN.Keys[0] == thief.Ledger.WAN.Keys[0] || got.Rebuild.Epoch != 0 {
		t.Error("the ledger has kept a gossip key or the rebuild of the thief")
	}
	if phrases := got.Describe(dropped); len(phrases) != 3 {
		t.Errorf("dropped %q, want a rebuild and two revocations", phrases)
	}
}

func TestClaimsAreBounded(t *testing.T) {
	o := &Ledger{Servers: map[string]*Machine{"nil": nil}, RevokedSites: map[string]time.Time{"$(name)": epoch()}}
	for range 2 * maxClaims {
		m := &Machine{Name: "m", Site: NewSite("ams", false), Server: true}
		o.Servers[m.ID()], o.RevokedSites[m.Site.ID] = m, epoch()
	}
	c := founder().Ledger.ClaimsOf(o)
	if _, malformed := c.RevokedSites["$(name)"]; malformed || len(c.Servers) != maxClaims || len(c.RevokedSites) != maxClaims {
		t.Errorf("got %d records and the sites %v, want %d valid ones of each", len(c.Servers), c.RevokedSites, maxClaims)
	}
}

func TestKeyReport(t *testing.T) {
	k := NewKeyring(nil, 1).Rotate(1)
	for name, c := range map[string]struct {
		report     KeyReport
		generation int64 // after the raise; 0 if the report is not ahead
	}{
		"none":                 {KeyReport{}, 0},
		"the same keys":        {k.Report(), 0},
		"earlier keys":         {NewKeyring(nil, 1).Report(), 0},
		"other keys":           {NewKeyring(nil, 1).Rotate(1).Report(), 1002},
		"later keys":           {KeyReport{Generation: 7}, 1007},
		"more revocations":     {KeyReport{Generation: 1, Exposures: 2}, 1002},
		"the greatest integer": {KeyReport{Generation: math.MaxInt64}, 11_002},
	} {
		ahead := c.report.IsAheadOf(k, 1)
		if next := k.Above(c.report); ahead != (c.generation > 0) || (ahead && (next.Generation != c.generation || next.Exposures == 1)) {
			t.Errorf("%s: ahead is %t, and the next keyring is %+v; want an outdated one of generation %d", name, ahead, next, c.generation)
		}
	}
}
