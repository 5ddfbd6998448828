package leaf

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/model/ca"
)

// permit implements Deps.Permit. Servers that are down make it wait.
func (s *servers) permit(ctx context.Context, _, token string) (bool, error) {
	s.mu.Lock()
	down, valid := s.down, s.valid[token]
	s.mu.Unlock()
	if down {
		sleep.For(ctx, 7*time.Second)
	}
	if down || !valid {
		return !down, fault.Newf(fault.Denied, "Permission denied")
	}
	return true, nil
}

func (s *servers) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// wantUsers checks which of the tests' tokens get the leaf of "web".
func wantUsers(t *testing.T, when string, m *Manager, want string) {
	t.Helper()
	var got []string
	for _, token := range []string{"second", "good", "db", ""} {
		if _, err := m.Leaf(t.Context(), "web", token, 0); err == nil {
			got = append(got, fmt.Sprintf("%q", token))
		}
	}
	synctest.Wait() // for checks that go on in the background
	if got := strings.Join(got, " "); got != want {
		t.Errorf("%s: the leaf goes to %s, want %s", when, got, want)
	}
}

func TestEachTokenIsChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const both = `"second" "good"`
		s, dir := newServers(t), t.TempDir()
		s.valid["second"] = true
		m := open(t, s, dir)
		restart := func() { _ = m.Close(); m = open(t, s, dir) }
		first := web(t, m, 0)
		wantUsers(t, "at first", m, both)
		if s.signatures() != 1 {
			t.Errorf("the checks cost %d signatures", s.signatures()-1)
		}
		restart()
		wantUsers(t, "after a restart", m, both)
		s.setDown(true)
		restart()
		wantUsers(t, "after a restart without servers", m, both)
		s.setDown(false)
		next := web(t, m, first.Index)
		s.setDown(true)
		restart()
		began := time.Now()
		for range 10 {
			_, _ = m.Leaf(t.Context(), "web", "second", 0)
		}
		if waited := time.Since(began); waited > recheckWait {
			t.Errorf("a known token has waited %s for servers that are away", waited)
		}
		wantUsers(t, "with the servers lost between renewal and check", m, both)

		s.setDown(false)
		time.Sleep(time.Minute)
		wantUsers(t, "with the servers back", m, both)
		s.set(func() { s.valid["second"] = false })
		time.Sleep(time.Minute)
		wantUsers(t, "after a revocation", m, both)
		web(t, m, next.Index)
		wantUsers(t, "after a revocation and a renewal", m, `"good"`)
		s.setDown(true)
		restart()
		wantUsers(t, "after a revocation, a renewal and a restart without servers", m, `"good"`)
		s.set(func() { s.down, s.valid["second"] = false, true })
		time.Sleep(recheckPause)
		wantUsers(t, "with its rights back", m, both)
	})
}

// TestLeafOfEarlierRelease starts from a file without the fields that release 0.2.0 lacks.
func TestLeafOfEarlierRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := newServers(t), t.TempDir()
		s.valid["second"] = true
		m := open(t, s, dir)
		restart := func() { _ = m.Close(); m = open(t, s, dir) }
		l := web(t, m, 0)
		data, _ := json.Marshal(map[string]any{
			"CertPEM": l.CertPEM, "KeyPEM": l.KeyPEM, "RootID": l.rootID, "Token": "good", "Index": l.Index, "LastRead": time.Now(),
		})
		if err := os.WriteFile(filepath.Join(dir, leafFile(ca.ID{Service: "web"})), data, 0o600); err != nil {
			t.Fatal(err)
		}
		s.setDown(true)
		restart()
		wantUsers(t, "without servers", m, `"second" "good" "db" ""`)
		s.setDown(false)
		restart()
		wantUsers(t, "with servers", m, `"second" "good"`)
		s.setDown(true)
		restart()
		wantUsers(t, "without servers again", m, `"second" "good"`)
		s.setDown(false)
		web(t, m, l.Index)
		s.setDown(true)
		restart()
		if _, err := m.Leaf(t.Context(), "web", "new", 0); err == nil {
			t.Error("an unknown token gets the renewed leaf")
		}
	})
}

func TestGrantsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := open(t, newServers(t), "")
		for i := range maxGrants + 10 {
			web(t, m, 0)
			time.Sleep(time.Millisecond)
			_, _ = m.Leaf(t.Context(), "web", fmt.Sprint(i), 0)
		}
		if n := len(m.entries[ca.ID{Service: "web"}].grants); n != maxGrants {
			t.Errorf("%d tokens are remembered", n)
		}
	})
}
