package identity

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/model/trust"
)

// journalingKeeper returns a running server whose journal has the client agents a and b.
func journalingKeeper(t *testing.T) *Keeper {
	k := newKeeper(t, savedServer(t))
	k.setAppends(true)
	k.cancel = func() {}
	k.Merge(trust.Of(clientOf(k, "a")))
	k.Merge(trust.Of(clientOf(k, "a"), clientOf(k, "b")))
	return k
}

func clientOf(k *Keeper, name string) *trust.Machine {
	return &trust.Machine{Name: name, Site: k.State().Self.Site, Key: trust.KeyID([]byte(name))}
}

// wantClients checks how many client agents Load finds, and how many it finds in File alone, as release 0.4.0 does.
func wantClients(t *testing.T, dir string, all, inFile int) {
	t.Helper()
	alone := t.TempDir()
	data, err := os.ReadFile(filepath.Join(dir, File))
	if err := errors.Join(err, os.WriteFile(filepath.Join(alone, File), data, 0o600)); err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]int{dir: all, alone: inFile} {
		id, err := Load(dir)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(id.Ledger.Clients); got != want {
			t.Errorf("Load found %d client agents, want %d (without the journal: %v)", got, want, dir == alone)
		}
	}
}

func TestJournalHasOnlyNewClients(t *testing.T) {
	revoking := func(k *Keeper, name string) *trust.Ledger {
		return trust.Revoking([]*trust.Machine{clientOf(k, name)}, time.Now())
	}
	for name, c := range map[string]struct {
		change      func(*Keeper)
		all, inFile int
	}{
		"enrolment":             {func(k *Keeper) { k.Merge(trust.Of(clientOf(k, "c"))) }, 3, 0},
		"revocation":            {func(k *Keeper) { k.Merge(revoking(k, "a")) }, 2, 2},
		"revocation of unknown": {func(k *Keeper) { k.Merge(revoking(k, "c")) }, 3, 3},
		"enrolment and more": {func(k *Keeper) {
			l := trust.Of(clientOf(k, "c"))
			l.Cancelled = map[string]time.Time{"0a": time.Now()}
			k.Merge(l)
		}, 3, 3},
		"stop": {func(k *Keeper) { _ = k.Close() }, 2, 2},
		"enrolment after the stop": {func(k *Keeper) {
			_ = k.Close()
			k.Merge(trust.Of(clientOf(k, "c")))
		}, 3, 3},
		"failed append": {func(k *Keeper) {
			path := filepath.Join(k.dir, Journal)
			_ = errors.Join(os.Remove(path), os.Mkdir(path, 0o700))
			k.Merge(trust.Of(clientOf(k, "c")))
		}, 3, 3},
	} {
		t.Run(name, func(t *testing.T) {
			k := journalingKeeper(t)
			c.change(k)
			wantClients(t, k.dir, c.all, c.inFile)
		})
	}
}

func TestJournalAfterCrash(t *testing.T) {
	k := journalingKeeper(t)
	data, err := os.ReadFile(filepath.Join(k.dir, Journal))
	if err != nil {
		t.Fatal(err)
	}
	leave := func(dir string, journal []byte) {
		if err := os.WriteFile(filepath.Join(dir, Journal), journal, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	leave(k.dir, data[:len(data)-10]) // during an append
	wantClients(t, k.dir, 1, 0)
	k = newKeeper(t, k.dir)
	wantClients(t, k.dir, 1, 1)

	a := clientOf(k, "a")
	k.Merge(trust.Revoking([]*trust.Machine{a}, time.Now()))
	leave(k.dir, data) // before the journal was removed
	if !newKeeper(t, k.dir).State().Ledger.IsRevoked(a) {
		t.Error("an old journal has undone a revocation")
	}

	other := savedServer(t)
	leave(other, data)
	wantClients(t, other, 0, 0)
}
