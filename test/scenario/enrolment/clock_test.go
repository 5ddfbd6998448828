package enrolment_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestClocksWereAheadAtSetUp starts machines whose root and certificates are from the future.
func TestClocksWereAheadAtSetUp(t *testing.T) {
	for _, ahead := range []time.Duration{8 * time.Hour, 30 * 24 * time.Hour} {
		lab.WithFleetAhead(t, ahead, func(f *lab.Fleet) {
			f.Enrol("fra2", trust.Server, "fra")
			f.Enrol("c", trust.Client, "fra")
			wantPeers(f, "fra1", "fra1 voter", "fra2 voter")
			ledger, then, all := f.Identity("fra1").Ledger, time.Now().Add(ahead), []string{"c", "fra1", "fra2"}
			for _, key := range all {
				harness.Must(f.T, f.Stop(f.Nodes[key]))
				id := f.Identity(key)
				cert, err := id.Certificate()
				harness.Must(f.T, err)
				id.Self.Enrolled = then
				id.Chain, err = ledger.Certify(&id.Self, cert.Leaf.PublicKey, then)
				harness.Must(f.T, err, identity.Save(f.IdentityDir(key), id))
			}
			harness.Must(f.T, f.Start(f.Nodes["c"]))
			if status := f.Insist("c", "GET /v1/agent/status", ""); strings.Contains(status, "start the servers") != (ahead < trust.Backdate) {
				f.T.Errorf("with clocks %s ahead, the status without servers is %s", ahead, status)
			}
			harness.Must(f.T, f.Start(f.Nodes["fra1"]), f.Start(f.Nodes["fra2"]))
			f.Insist("c", "PUT /v1/kv/a", "")
			status := f.Insist("fra1", "GET /v1/agent/status", "")
			if strings.Contains(status, "not valid yet") != (ahead > trust.Backdate) {
				f.T.Errorf("with clocks %s ahead, the status is %s", ahead, status)
			}
			f.Insist("c", "PUT /v1/enrolment/replace-root", "{}")
			f.Retry("the effect of the remedy", func() error {
				if status := f.Insist("fra1", "GET /v1/agent/status", ""); strings.Contains(status, "not valid yet") {
					return errors.New(status)
				}
				return nil
			})
		})
	}
}
