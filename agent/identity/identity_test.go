package identity

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/tlsx"
	"consul.internal/model/trust"
	"consul.internal/rpc/enroll"
)

// savedServer returns the identity_dir of a first server.
func savedServer(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "identity")
	id, err := trust.Found(trust.Founder{Name: "fra1", Datacenter: "fra", Domain: "consul"}, time.Now())
	if err == nil {
		err = Save(dir, id)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func newKeeper(t *testing.T, dir string) *Keeper {
	k, err := New(dir, zap.NewNop(), func(*trust.Identity, *tlsx.Identity) {})
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func TestDamagedFile(t *testing.T) {
	dir := savedServer(t)
	path := filepath.Join(dir, File)
	data, err := os.ReadFile(path)
	if info, _ := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatal(info, err)
	}
	for _, damaged := range [][]byte{nil, data[:len(data)/2], bytes.Replace(data, []byte("fra1"), []byte("fra2"), 1)} {
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Load(dir); err == nil || !strings.Contains(err.Error(), "is damaged") {
			t.Errorf("%d bytes: %v", len(damaged), err)
		}
	}
}

func TestServerRenewsFromItsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := savedServer(t)
		time.Sleep(6 * 365 * 24 * time.Hour) // the intermediate has expired too
		if status := newKeeper(t, dir).Status(); len(status.Conditions().Faults()) > 0 {
			t.Error(status.Conditions())
		}
	})
}

func TestRevocationWithoutDisk(t *testing.T) {
	dir := savedServer(t)
	k := newKeeper(t, dir)
	k.dir = filepath.Join(dir, File, "no directory")
	self := &k.State().Self
	k.Merge(trust.Revoking([]*trust.Machine{self}, time.Now()))
	if !k.State().Ledger.IsRevoked(self) || !k.Status().Unsaved {
		t.Fatalf("status %+v", k.Status())
	}
	k.dir = dir
	k.Merge(new(trust.Ledger))
	if !newKeeper(t, dir).State().Ledger.IsRevoked(self) {
		t.Error("the save was not repeated")
	}
}

// TestLaggingServerKeepsTheNewKey covers a server that has a new gossip key from a peer, but not the revocation from raft.
func TestLaggingServerKeepsTheNewKey(t *testing.T) {
	k := newKeeper(t, savedServer(t))
	s := k.State()
	k.Merge(&trust.Ledger{LAN: s.Ledger.LAN.Rotate(s.LAN + 1)})
	if _, err := k.answer(k.State(), &trust.Machine{Site: s.Self.Site}, nil); err == nil {
		t.Error("a client agent that may be revoked has got the key")
	}
}

func TestClockIn1970(t *testing.T) {
	_, err := newKeeper(t, savedServer(t)).admitNew(t.Context(), nil, &enroll.Offer{Clock: 60})
	if !IsRefusal(err) || !strings.Contains(err.Error(), "shows 1970-01-01") {
		t.Error(err)
	}
}
