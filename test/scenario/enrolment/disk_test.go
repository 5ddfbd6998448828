package enrolment_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/internal/durable"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// blockWrites makes each write of the files fail until the result is called. Permissions would not stop root.
func blockWrites(f *lab.Fleet, paths ...string) (unblock func()) {
	for _, path := range paths {
		_ = os.Rename(path, path+".before") // the file may not exist yet
		harness.Must(f.T, os.MkdirAll(filepath.Join(path, "obstacle"), 0o700))
	}
	return func() {
		for _, path := range paths {
			harness.Must(f.T, os.RemoveAll(path))
			_ = os.Rename(path+".before", path)
		}
	}
}

// TestFailedSavesAreRepeated lets a client agent's writes fail while their content changes. Nothing changes after that.
func TestFailedSavesAreRepeated(t *testing.T) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		n := f.Add(lab.Spec{Key: "c"})
		e, err := f.Apply(n.IP, n.Key, f.Invite("fra1", rpc.InviteRequest{Services: []string{"web"}}))
		harness.Must(f.T, err)
		files := []string{
			filepath.Join(n.Dir(), "servers.json"), filepath.Join(n.Dir(), "cluster.json"), filepath.Join(n.Dir(), "acl-tokens-had.json"),
			filepath.Join(f.IdentityDir("c"), identity.LocalSecretFile),
		}
		unblock := blockWrites(f, files...)
		f.Install(n, e)
		f.WantWeb("c", "c", "fra")
		unblockIdentity := blockWrites(f, filepath.Join(f.IdentityDir("c"), identity.File))
		former := n.Identity().Secrets().All()
		f.Insist("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.Eventually(30*time.Second, "the keys and secrets change", keysReplaced(f, "fra1", "c"), hasRefused(f, "fra1", former...))
		f.Settle()
		unblock()
		unblockIdentity()

		f.Eventually(2*durable.RetryPause, "the writes are repeated", sameRoot(f, "fra1", "c"), func() error {
			if f.Identity("c").Fetched == (trust.Tokens{}) {
				return errors.New("the saved identity lacks the new secrets")
			}
			for _, path := range files {
				if _, err := os.Stat(path); err != nil {
					return err
				}
			}
			return nil
		})
	})
}
