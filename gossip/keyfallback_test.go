package gossip

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
)

// keyed opens member i with a configured key and an optional keyring file.
func (l *lab) keyed(i int, role, key, file string) *Pool {
	c := l.config(i)
	c.Label, c.Tags["role"], c.Encryption.Keys, c.Encryption.KeyringFile = "lan", role, []string{key}, file
	return l.open(c)
}

func (l *lab) joins(p, other *Pool) bool {
	_, err := p.Join(l.t.Context(), []string{other.Advertised().String()}, true)
	return err == nil
}

func (l *lab) changeKeys(p *Pool, key string, ops ...KeyOp) {
	l.t.Helper()
	for _, op := range ops {
		if res, err := p.Keyring(l.t.Context(), op, key, 0); err != nil {
			l.t.Fatalf("Keyring(%s) = %+v, %v; want success", op, res, err)
		}
	}
}

// TestConfiguredKey restarts an agent whose keyring encrypts with keyA, with keyB in its
// configuration.
func TestConfiguredKey(t *testing.T) {
	for name, tt := range map[string]struct {
		installed, removed, older bool   // what happened to keyB; the keyring is of an earlier version
		peer                      string // role of a member with keyA that the agent has joined
		poolKey                   string
		adopts                    bool
	}{
		"missed the change":             {poolKey: keyB, adopts: true},
		"missed a part of it":           {installed: true, poolKey: keyB, adopts: true},
		"missed it with another client": {peer: "node", poolKey: keyB, adopts: true},
		"wrong key":                     {poolKey: key16},
		"working pool":                  {peer: RoleServer, poolKey: keyB},
		"removed key":                   {removed: true, poolKey: keyB},
		"removed by an earlier version": {removed: true, older: true, poolKey: keyB},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				file := filepath.Join(t.TempDir(), "local.keyring")
				l := newLab(t)
				if tt.removed {
					l.close(l.keyed(0, "node", keyB, file))
				}
				p := l.keyed(0, "node", keyA, file)
				if tt.removed {
					l.changeKeys(p, keyA, InstallKey, UseKey)
					l.changeKeys(p, keyB, RemoveKey)
				}
				if tt.installed {
					l.changeKeys(p, keyB, InstallKey)
				}
				l.close(p)
				if tt.older {
					if err := os.Remove(file + usedSuffix); err != nil {
						t.Fatal(err)
					}
				}
				p = l.keyed(0, "node", keyB, file)
				if tt.peer != "" && !l.joins(p, l.keyed(1, tt.peer, keyA, "")) {
					t.Fatal("the keyring does not join")
				}
				want := []string{keyA}
				if tt.adopts {
					want = []string{keyB}
				}
				joined := l.joins(p, l.keyed(2, RoleServer, tt.poolKey, ""))
				if keys := fileKeys(t, file); joined != tt.adopts || !slices.Equal(keys, want) || p.Keys() != 1 {
					t.Errorf("joined: %v, with the keys %v", joined, keys)
				}
			})
		})
	}
}

func TestCheckRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		p, down := l.keyed(0, RoleServer, keyA, ""), l.keyed(1, "node", keyA, "")
		if !l.joins(p, down) {
			t.Fatal("no pool")
		}
		expect := func(key, want string) {
			t.Helper()
			members, err := p.CheckRemoval(t.Context(), key, 0)
			if (want == "" && err != nil) || (want != "" && (!errors.Is(err, fault.Conflict) || len(members) != 1 || !strings.Contains(members["n1"], want))) {
				t.Errorf("%v, %v; want %q", members, err, want)
			}
		}
		l.changeKeys(p, keyB, InstallKey)
		if err := p.keys.UseKey(p.keys.GetKeys()[1]); err != nil {
			t.Fatal(err)
		}
		expect(keyA, "encrypts with another key")
		l.changeKeys(p, keyB, UseKey)
		expect(keyA, "")
		l.close(down)
		l.await(time.Minute, "a failure", func() bool { return count(p, StatusFailed) == 1 })
		expect(keyA, "consul force-leave n1")
		expect(key16, "") // no member has it
		if err := p.ForceLeave("n1", false); err != nil {
			t.Fatal(err)
		}
		expect(keyA, "")
	})
}

func TestFingerprintIsNoKey(t *testing.T) {
	shown := Fingerprints(map[string]int{keyA: 2, keyB: 2})
	if len(shown) != 2 {
		t.Errorf("Fingerprints of two keys = %v", shown)
	}
	for text, n := range shown {
		if _, err := ParseKey(text); n != 2 || err == nil || !strings.Contains(err.Error(), "keyring:write") {
			t.Errorf("%s has the count %d and the error %v, want 2 and the right that gets the key", text, n, err)
		}
	}
}
