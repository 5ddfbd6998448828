package daemon_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
)

// TestClocksWereAheadAtSetUp starts machines whose root and certificates are from the future.
func TestClocksWereAheadAtSetUp(t *testing.T) {
	for _, ahead := range []time.Duration{8 * time.Hour, 30 * 24 * time.Hour} {
		withFleetAhead(t, ahead, func(f *fleet) {
			f.enrol("fra2", trust.Server, "fra")
			f.enrol("c", trust.Client, "fra")
			f.wantPeers("fra1", "fra1 voter", "fra2 voter")
			ledger, then, all := f.identity("fra1").Ledger, time.Now().Add(ahead), []string{"c", "fra1", "fra2"}
			for _, key := range all {
				mustSucceed(f.t, f.stop(f.nodes[key]))
				id := f.identity(key)
				cert, err := id.Certificate()
				mustSucceed(f.t, err)
				id.Self.Enrolled = then
				id.Chain, err = ledger.Certify(&id.Self, cert.Leaf.PublicKey, then)
				mustSucceed(f.t, err, identity.Save(f.identityDir(key), id))
			}
			mustSucceed(f.t, f.start(f.nodes["c"]))
			if status := f.must("c", "GET /v1/agent/status", ""); strings.Contains(status, "start the servers") != (ahead < trust.Backdate) {
				f.t.Errorf("with clocks %s ahead, the status without servers is %s", ahead, status)
			}
			mustSucceed(f.t, f.start(f.nodes["fra1"]), f.start(f.nodes["fra2"]))
			f.must("c", "PUT /v1/kv/a", "")
			status := f.must("fra1", "GET /v1/agent/status", "")
			if strings.Contains(status, "not valid yet") != (ahead > trust.Backdate) {
				f.t.Errorf("with clocks %s ahead, the status is %s", ahead, status)
			}
			f.must("c", "PUT /v1/enrolment/replace-root", "{}")
			f.eventually("the effect of the remedy", func() error {
				if status := f.must("fra1", "GET /v1/agent/status", ""); strings.Contains(status, "not valid yet") {
					return errors.New(status)
				}
				return nil
			})
		})
	}
}
