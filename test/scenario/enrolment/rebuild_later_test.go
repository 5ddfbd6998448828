package enrolment_test

import (
	"errors"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// replaceWeb revokes the machine web, and enrols web-again under its name. It returns the agent token of the revoked machine.
func replaceWeb(f *lab.Fleet) (stolen string) {
	f.T.Helper()
	stolen = f.Identity("web").Secrets().Agent
	harness.Must(f.T, f.Kill(f.Nodes["web"]))
	f.Insist("fra1", "PUT /v1/enrolment/revoke", `{"Node": "web"}`)
	n := f.Add(lab.Spec{Key: "web-again", Name: "web"})
	e, err := f.Apply(n.IP, "web", f.Invite("fra1", rpc.InviteRequest{Services: []string{"web"}}))
	harness.Must(f.T, err)
	f.Install(n, e)
	f.WantWeb("fra1", "web-again", "fra")
	return stolen
}

// TestRebuildAfterLaterChanges checks what becomes of the invitations and the names that have changed since the snapshot.
func TestRebuildAfterLaterChanges(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("web", trust.Client, "fra")
		code := f.Invite("fra1", rpc.InviteRequest{Uses: 50, TTL: 720 * time.Hour})
		snapshot := saveSnapshot(f, "fra1")
		stolen := replaceWeb(f)
		harness.Must(f.T, f.Kill(f.Nodes["fra1"]))

		rebuild(f, rebuilding{key: "new", ip: f.Nodes["fra1"].IP, snapshot: snapshot})
		f.WantWeb("new", "web-again", "fra")
		_, err := f.Request("new", stolen, "GET /v1/catalog/nodes", "")
		f.WantRefusal(err, "ACL not found")
		_, err = f.Apply("10.9.9.9", "stranger", code)
		f.WantRefusal(err, "was cancelled")
	})
}

// TestPredecessorLosesTokensFirst checks that two machines never have tokens for one node. The leader's periodic pass also deletes
// the tokens of revoked machines. A new token at each look starts that pass, so the successor returns during the pause after it.
func TestPredecessorLosesTokensFirst(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		f.Enrol("web", trust.Client, "fra")
		snapshot := saveSnapshot(f, "fra1")
		stolen := replaceWeb(f)
		successor := f.Identity("web-again").Secrets().Agent
		harness.Must(f.T, f.Kill(f.Nodes["fra1"]), f.Kill(f.Nodes["web-again"]))
		rebuild(f, rebuilding{key: "new", ip: f.Nodes["fra1"].IP, snapshot: snapshot, force: true})
		works := func(token string) error {
			_, err := f.Request("new", token, "GET /v1/acl/token/self", "")
			return err
		}
		f.Retry("the snapshot brings the token back", func() error { return works(stolen) })

		f.Insist("new", "PUT /v1/acl/token", "{}")
		harness.Must(f.T, f.Start(f.Nodes["web-again"]))
		f.Eventually(time.Minute, "the successor's token works", func() error {
			_, err := f.Request("new", f.Root, "PUT /v1/acl/token", "{}")
			return errors.Join(err, works(successor))
		})
		f.WantRefusal(works(stolen), "ACL not found")
	})
}
