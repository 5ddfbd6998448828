package doctor

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
)

// enrol gives the machine an identity that was made at the given time.
func (w *ward) enrol(at time.Time) {
	dir := filepath.Join(w.t.TempDir(), "identity")
	id, err := trust.Found(trust.Founder{Name: "n1", Datacenter: "dc1", Domain: "consul"}, at)
	if err == nil {
		err = identity.Save(dir, id)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.config += fmt.Sprintf("\nidentity_dir = %q\nencrypt = \"\"\n", dir)
}

// TestCertificateFromTheFuture examines a machine whose agent does not run.
func TestCertificateFromTheFuture(t *testing.T) {
	w := newWard(t)
	w.enrol(time.Now().AddDate(0, 1, 0))
	code, found := w.run()
	named := func(f Finding) bool {
		return strings.Contains(fmt.Sprint(f), "certificate is not valid yet") && strings.Contains(fmt.Sprint(f), "timedatectl")
	}
	if code != 1 || !slices.ContainsFunc(found, named) {
		t.Errorf("doctor exits with %d, and finds %v", code, found)
	}
}
