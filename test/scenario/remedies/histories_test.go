package remedies_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/store"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// leavePeersFile stops a server, and prepares its recovery as the only voter.
func (o *operator) leavePeersFile(key string) {
	n := o.Nodes[key]
	o.Must(o.Stop(n))
	r := harness.Good(store.OpenRecovery(n.Dir()))(o.T)
	o.Must(r.Write([]store.Peer{{ID: n.ID, Address: n.IP + ":8300"}}), r.Close())
}

func recoveryIsAbandoned(t *testing.T, r *record) {
	withFleet(t, r, "fra2 fra3", func(_ *lab.Fleet, o *operator) {
		o.Must(os.WriteFile(filepath.Join(o.Nodes["fra3"].Dir(), "raft", "peers.json"), []byte("[]"), 0o600))
		o.run("fra3", o.sees("fra1", "recovery-waits", "fra3").command("sudo rm"))
		o.seesEnd("fra1", "recovery-waits")

		o.leavePeersFile("fra3")
		o.Move(o.Nodes["fra3"], "")
		o.Up("fra3")
		a := o.sees("fra1", "recovery-refused", "fra3")
		wantNoText(o.T, a.first().text, "rm ")
		o.run("fra3", a.onlyIf("no other machine runs").command("sudo rm"))
		o.seesEnd("fra1", "recovery-refused")
	})
}

// stopBothSides lets an abandoned recovery of fra3 boot first after a power cut, and returns the advice at fra1.
func stopBothSides(f *lab.Fleet, o *operator) advice {
	o.leavePeersFile("fra3")
	f.Insist("fra1", "PUT /v1/kv/kept", "")
	time.Sleep(2 * time.Second) // the servers save their commit index
	o.Down("fra1", "fra2")
	o.Up("fra3")
	f.Insist("fra3", "PUT /v1/kv/dropped", "")
	o.Up("fra1", "fra2")
	return o.sees("fra1", "two-histories", "The history of fra1, fra2 has its own", "The history of fra3 comes from a recovery")
}

func recoveryBootsFirst(t *testing.T, r *record) {
	withFleet(t, r, "fra2 fra3", func(f *lab.Fleet, o *operator) {
		line := stopBothSides(f, o).onlyIf("that is impossible").command("sudo consul operator raft give-way")
		if exit, output := o.try("fra3", line); exit == 0 || !strings.Contains(output, "operator:write") {
			t.Errorf("%q with only the read-only token: exit code %d, %q; want a refusal", line, exit, output)
		}
		asRoot := http.Header{trust.LocalSecretHeader: {o.Nodes["fra3"].Root.Secret}}
		if reply := o.Nodes["fra3"].Do("PUT /v1/operator/raft/give-way?dry-run", asRoot); reply.Status != http.StatusOK {
			t.Errorf("root's dry run: %d %s; want status 200", reply.Status, reply.Body)
		}
		_, output := o.try("fra1", "consul operator raft give-way -dry-run")
		wantText(t, output, "Drop: The history of fra1, fra2", "Keep: The history of fra3", "Nothing was changed", "need the command too: fra2")

		o.run("fra3", strings.TrimPrefix(line, "sudo "))
		o.sees("fra1", "history-dropped", "fra3")
		o.Must(os.Remove(harness.Good(filepath.Glob(filepath.Join(o.Nodes["fra3"].Dir(), "dropped-history-*")))(t)[0]))
		o.seesEnd("fra1", "two-histories")
		f.Insist("fra3", "GET /v1/kv/kept?stale", "")
	})
}

func recoveredServerIsRevoked(t *testing.T, r *record) {
	withFleet(t, r, "fra2 fra3", func(f *lab.Fleet, o *operator) {
		stopBothSides(f, o)
		if exit, _ := o.try("fra2", "sudo consul revoke fra3"); exit == 0 || o.Nodes["fra2"].Store.LeaderID() != "" {
			t.Error("a token without the right to revoke has let the stopped servers go on")
		}
		o.run("fra2", "consul revoke fra3")
		o.seesEnd("fra1", "two-histories")
		f.Insist("fra1", "GET /v1/kv/kept?consistent", "")
	})
}
