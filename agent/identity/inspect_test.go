package identity

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"consul.internal/model/trust"
)

func TestInspectIsBounded(t *testing.T) {
	id, err := trust.Found(trust.Founder{Name: "a", Datacenter: "fra", Domain: "consul"}, time.Unix(1e9, 0).UTC())
	if err != nil {
		t.Fatal(err)
	}
	want, _ := json.Marshal(id)
	dir, many := t.TempDir(), make([]string, maxInspectedValues)
	id.Ledger.Clients = map[string]*trust.Machine{"c": {Services: many}}
	if err := errors.Join(Save(dir, id), syscall.Mkfifo(filepath.Join(dir, Journal), 0o600)); err != nil {
		t.Fatal(err)
	}
	inspected, err := Inspect(dir)
	if got, _ := json.Marshal(inspected); err != nil || string(got) != string(want) {
		t.Errorf("Inspect returned %.2000s, %v; want all but the client agents: %s", got, err, want)
	}

	id.Ledger.Clients, id.Self.Services = nil, many
	if err := Save(dir, id); err != nil {
		t.Fatal(err)
	}
	if _, err := Inspect(dir); err == nil {
		t.Errorf("Inspect decoded %d values", len(many))
	}
	if err := os.Truncate(filepath.Join(dir, File), maxInspected+1); err != nil {
		t.Fatal(err)
	}
	if _, err := Inspect(dir); err == nil {
		t.Error("Inspect accepted a padded file")
	}
}
