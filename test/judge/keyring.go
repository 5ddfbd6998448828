package judge

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"

	"consul.internal/test/lab"
)

const keyringPath = "/v1/operator/keyring"

// gossipKey returns the key that the files have after some rotations.
func gossipKey(rotations int) string {
	return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%032d", rotations))
}

// rotateKey replaces the gossip key as docs/guides/cluster-by-hand.md says. A fault hits each of the three commands, which is then repeated.
func (w *world) rotateKey() {
	old, next := gossipKey(w.rotations), gossipKey(w.rotations+1)
	for _, step := range []struct{ name, method, key string }{
		{"keyring -install", http.MethodPost, next}, {"keyring -use", http.MethodPut, next}, {"keyring -remove", http.MethodDelete, old},
	} {
		c := call{mayWriteKeyring, step.method, keyringPath, object{"Key": step.key}}
		end := w.anyFault()
		w.sleep(0, 2)
		w.meanwhile(step.name, w.anyRunning(w.anyDatacenter()), c)
		w.sleep(0, 3)
		end()
		w.commands.Wait()
		w.await(func() error {
			if _, err := w.order(w.t.Context(), step.name, w.servers(w.primary)[0], c); err != nil {
				w.clearFormerNames()
				w.sleep(1, 2)
				return err
			}
			return w.allHaveKey(next)
		})
	}
	w.change(func() { w.rotations++ })
}

// allHaveKey returns an error unless "consul keyring -list" shows a key at every agent.
func (w *world) allHaveKey(key string) error {
	reply, err := w.operate(w.t.Context(), w.servers(w.primary)[0], http.MethodGet, keyringPath, nil)
	if err != nil {
		return err
	}
	var pools []struct {
		WAN  bool
		Keys map[string]int
	}
	w.decode(reply, &pools)
	got, want := 0, len(w.machines)+len(w.where(func(m *machine) bool { return m.Server })) // a server is in two pools
	for _, p := range pools {
		got += p.Keys[key]
	}
	if got != want {
		return fmt.Errorf("%d of %d members have the new gossip key", got, want)
	}
	return nil
}

// portsAreClosed returns an error if a server grants anything to a machine without a key, or with the key before the present one.
func (w *world) portsAreClosed() (all error) {
	for _, m := range w.active() {
		if !m.Server {
			continue
		}
		for _, key := range []string{"", gossipKey(w.rotations - 1)} {
			if got := (lab.Stranger{Network: w.net.Host("10.250.0.1"), Key: key}).Gets(w.t, m.ip+":8300"); got != "" {
				all = errors.Join(all, fmt.Errorf("%s grants %q to a stranger with the key %q", m, got, key))
			}
		}
	}
	return all
}
