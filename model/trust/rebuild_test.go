package trust

import (
	"net/netip"
	"testing"
	"time"
)

func backupOf(id *Identity) *Backup {
	return &Backup{StoredLedger: StoredLedger{Site: id.Self.Site, Ledger: *id.Ledger}}
}

// TestLaterRebuildWins rebuilds a site twice from one snapshot, the second time with a clock that is a year behind.
func TestLaterRebuildWins(t *testing.T) {
	lost := founder()
	first := must(Recover(backupOf(lost), Recovery{Name: "first"}, epoch().AddDate(1, 0, 0)))
	for range 30 {
		first.Ledger.LAN = first.Ledger.LAN.Rotate(0)
	}
	second := must(Recover(backupOf(lost), Recovery{Name: "second", Seen: first.Self.Epoch}, epoch()))
	for _, l := range []*Ledger{first.Ledger.Merge(second.Ledger), second.Ledger.Merge(first.Ledger)} {
		if servers := l.ServersOf(lost.Self.Site); len(servers) != 1 || servers[0].Name != "second" {
			t.Errorf("the site has %d servers, want only the second", len(servers))
		}
		if l.LAN.Keys[0] != second.Ledger.LAN.Keys[0] {
			t.Error("the gossip key of the first rebuild has won")
		}
	}
}

// TestEpochSurvivesOldRelease passes the record of a rebuilt site's second server through a release that drops its epoch.
func TestEpochSurvivesOldRelease(t *testing.T) {
	rebuilt := must(Recover(backupOf(founder()), Recovery{Name: "new"}, epoch()))
	second := &Machine{Name: "second", Site: rebuilt.Self.Site, Server: true, Key: "02", Epoch: rebuilt.Self.Epoch}
	stripped := *second
	stripped.Epoch = 0
	l := rebuilt.Ledger.Merge(Of(&stripped))
	if l.IsRevoked(second) {
		t.Error("a server whose certificate has the epoch counts as revoked")
	}
	if l = l.Merge(Of(second)); l.IsRevoked(&stripped) {
		t.Error("a server whose record has the epoch counts as revoked")
	}
	l = l.Merge(Revoking([]*Machine{&stripped}, epoch()))
	if record := l.Machine(second.ID()); record.Revoked.IsZero() || record.Epoch != second.Epoch {
		t.Errorf("after a revocation without the epoch, the record is %+v", record)
	}
}

func TestBeacon(t *testing.T) {
	lost, addr := founder(), netip.MustParseAddrPort("10.0.0.9:8300")
	rebuilt := must(Recover(backupOf(lost), Recovery{Name: "new"}, epoch()))
	later := must(Recover(backupOf(lost), Recovery{Name: "later"}, epoch().Add(time.Hour)))
	rebuilt.Ledger = rebuilt.Ledger.Merge(must(rebuilt.Ledger.NextRoot(epoch(), true)))
	packet := must(rebuilt.Beacon(addr))
	if got, err := lost.ReadBeacon(packet); err != nil || got != addr {
		t.Errorf("ReadBeacon = %s, %v; want %s", got, err, addr)
	}
	for name, c := range map[string]struct {
		reader *Identity
		packet []byte
	}{
		"another federation": {founder(), packet},
		"a former server":    {later, packet},
		"another address":    {lost, []byte(string(packet[:19]) + "7" + string(packet[20:]))},
		"cut short":          {lost, packet[:len(packet)/2]},
	} {
		if got, err := c.reader.ReadBeacon(c.packet); err == nil {
			t.Errorf("the beacon of %s leads to %s, want an error", name, got)
		}
	}
}

func TestTokenGenerations(t *testing.T) {
	id := founder()
	accessor, derived := id.Self.Accessors.Agent, id.Derived().Agent
	for _, step := range []struct {
		newTokens bool
		want      int
	}{{false, 0}, {true, 2}, {false, 2}} {
		id.Ledger = id.Ledger.Merge(must(id.Ledger.NextRoot(epoch(), step.newTokens)))
		if got := id.Ledger.TokenGeneration(); got != step.want {
			t.Errorf("with %d roots, the generation is %d, want %d", len(id.Ledger.Roots), got, step.want)
		}
	}
	secret := NewTokenSecret(accessor, 2)
	if got, ok := GenerationOf(accessor, secret); !ok || got != 2 {
		t.Errorf("GenerationOf a new secret = %d, %t; want 2", got, ok)
	}
	for _, c := range []struct {
		accessor, secret string
		want             bool
	}{
		{accessor, derived, true}, {RetiringAccessor(derived), derived, true}, {RetiringAccessor(secret), secret, true},
		{id.Self.Accessors.DNS, secret, false}, {accessor, "anonymous", false}, {"", "", false},
	} {
		if got := IsMachineToken(c.accessor, c.secret); got != c.want {
			t.Errorf("IsMachineToken(%q, %q) = %t, want %t", c.accessor, c.secret, got, c.want)
		}
	}
}

func TestRefusedMembers(t *testing.T) {
	fra, ams := NewSite("fra", false), NewSite("ams", false)
	l := Of(&Machine{Name: "a", Key: "1", Site: fra, Server: true}, &Machine{Name: "b", Key: "2", Site: fra, Server: true},
		&Machine{Name: "a", Key: "3", Site: fra, Server: true, Epoch: 7}, &Machine{Name: "a", Key: "4", Site: ams, Server: true})
	for name, c := range map[string]struct {
		member PoolServer
		want   bool
	}{
		"a former server":                         {PoolServer{"fra", "b", nil, true}, true},
		"a former server with the new one's name": {PoolServer{"fra", "a", new(Epoch(0)), true}, true},
		"the new server":                          {PoolServer{"fra", "a", new(Epoch(7)), false}, false},
		"the new server, known from disk":         {PoolServer{"fra", "a", nil, false}, false},
		"a lost server that the snapshot lacks":   {PoolServer{"fra", "c", nil, false}, true},
		"a server that has just enrolled":         {PoolServer{"fra", "c", nil, true}, false},
		"a failed server of another site":         {PoolServer{"ams", "c", nil, false}, false},
	} {
		if got := l.Refuses(c.member); got != c.want {
			t.Errorf("%s: Refuses() = %t, want %t", name, got, c.want)
		}
	}
}
