package daemon_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/internal/durable"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// blockWrites makes each write of the files fail until the result is called. Permissions would not stop root.
func (f *fleet) blockWrites(paths ...string) (unblock func()) {
	for _, path := range paths {
		_ = os.Rename(path, path+".before") // the file may not exist yet
		mustSucceed(f.t, os.MkdirAll(filepath.Join(path, "obstacle"), 0o700))
	}
	return func() {
		for _, path := range paths {
			mustSucceed(f.t, os.RemoveAll(path))
			_ = os.Rename(path+".before", path)
		}
	}
}

// TestFailedSavesAreRepeated lets a client agent's writes fail while their content changes. Nothing changes after that.
func TestFailedSavesAreRepeated(t *testing.T) {
	withFleet(t, func(f *fleet) {
		n := f.add(spec{key: "c"})
		e, err := f.apply(n.ip, n.key, f.invite("fra1", rpc.InviteRequest{Services: []string{"web"}}))
		mustSucceed(f.t, err)
		files := []string{
			filepath.Join(n.dir, "servers.json"), filepath.Join(n.dir, "cluster.json"), filepath.Join(n.dir, "acl-tokens-had.json"),
			filepath.Join(f.identityDir("c"), identity.LocalSecretFile),
		}
		unblock := f.blockWrites(files...)
		f.install(n, e)
		f.wantWeb("c", "c", "fra")
		unblockIdentity := f.blockWrites(filepath.Join(f.identityDir("c"), identity.File))
		f.must("fra1", "PUT /v1/enrolment/replace-root", `{"Tokens": true}`)
		f.wait(30 * time.Second) // until the gossip key has been replaced too
		unblock()
		unblockIdentity()
		f.wait(2 * durable.RetryPause)

		if id := f.identity("c"); id.Ledger.RootID() != f.identity("fra1").Ledger.RootID() || id.Fetched == (trust.Tokens{}) {
			f.t.Error("the saved identity lacks the new root or the new secrets")
		}
		for _, path := range files {
			if _, err := os.Stat(path); err != nil {
				f.t.Errorf("the write was not repeated: %v", err)
			}
		}
	})
}
