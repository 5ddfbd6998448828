package authority_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/ca"
	"consul.internal/rpc"
)

// withAgent runs a test in fake time, with the primary datacenter and an agent of it.
func withAgent(t *testing.T, test func(t *testing.T, d *datacenter, a *agent)) {
	synctest.Test(t, func(t *testing.T) {
		d := newWorld(t).datacenter("dc1")
		test(t, d, d.agent())
	})
}

func (a *agent) lastError() error { return errors.New(a.Lifetimes()[0].Error) }

func TestRenewalAtHalfLife(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		first := a.leaf("web")
		a.restart()
		next, err := a.Leaf(t.Context(), "web", "", first.Index)
		must(t, err)
		if age := time.Since(first.TLS.Leaf.NotBefore); age < 36*time.Hour || age > 44*time.Hour || next.KeyPEM == first.KeyPEM || next.Index <= first.Index {
			t.Errorf("renewed after %s with index %d after %d, want a new key after 36 to 44 hours", age, next.Index, first.Index)
		}
		time.Sleep(10 * day)
		if files, _ := filepath.Glob(a.dir + "/service-*"); len(files)+len(a.Lifetimes()) > 0 {
			t.Errorf("a leaf that nobody reads is kept: %v", files)
		}
	})
}

func TestWithoutServers(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		first := a.leaf("web")
		d.run(false, false, false)
		time.Sleep(71 * time.Hour)
		a.restart()
		if l := a.leaf("web"); l.CertPEM != first.CertPEM || verify(l, a.roots()) != nil {
			t.Error("the saved leaf is not in use")
		}
		d.run(true, false, false) // it cannot know what was committed
		time.Sleep(time.Hour)
		wantError(t, a.refusal("web"), "has not caught up")
		d.run(true, true, false)
		must(t, verify(a.leaf("web"), a.roots())) // without the rest of a backoff
	})
}

func TestWithoutLeader(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		a.leaf("web")
		_, err := a.Leaf(t.Context(), "db", "db-token", 0)
		must(t, err)
		d.update(func() { d.revoked = "db-token" })
		d.run(true, false, false)
		wantError(t, a.refusal("new"), "only renews")
		time.Sleep(100 * time.Hour)
		must(t, verify(a.leaf("web"), a.roots()))
		_, err = a.Leaf(t.Context(), "db", "db-token", 0)
		wantError(t, err, "permission denied")
		time.Sleep(45 * time.Hour)
		wantError(t, a.refusal("web"), "no leader for more than the lifetime")
	})
}

func TestRevokedTokenOfAnotherReader(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		first, err := a.Leaf(t.Context(), "web", "short", 0)
		must(t, err)
		time.AfterFunc(time.Hour, func() {
			_, _ = a.Leaf(t.Context(), "web", "short", 0) // the latest reader
			d.update(func() { d.revoked = "short" })
		})
		ctx, cancel := context.WithTimeout(t.Context(), 45*time.Hour)
		defer cancel()
		if next, err := a.Leaf(ctx, "web", "long", first.Index); err != nil || next == first || a.IssuedTo("web", "short") || !a.IssuedTo("web", "long") {
			t.Errorf("not renewed with the token of the waiting reader: %v", err)
		}
	})
}

func TestFullDisk(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		must(t, d.configure(ca.Consul, values{"LeafCertTTL": "100m"}))
		first := a.leaf("web")
		d.update(func() { d.full = true })
		time.Sleep(70 * time.Minute)
		wantError(t, a.lastError(), "old one stays in use: no space left")
		if n := d.logs.FilterMessageSnippet("could not get a new").Len(); a.leaf("web") != first || n != 1 {
			t.Errorf("want the old leaf and one log line, got %d", n)
		}
		time.Sleep(time.Hour)
		must(t, verify(a.leaf("web"), a.roots())) // from memory
	})
}

func TestWrongClock(t *testing.T) {
	for skew, wait := range map[time.Duration]time.Duration{5 * day: 4 * day, -5 * day: 2 * day} {
		withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
			first := a.leaf("web")
			d.update(func() { d.skew = skew })
			time.Sleep(wait)
			a.restart()
			synctest.Wait()
			wantError(t, a.lastError(), "clock shows")
			if a.leaf("web").CertPEM != first.CertPEM {
				t.Errorf("clock %s ahead: the old leaf is not in use", skew)
			}
		})
	}
}

// clock is a server whose clock is ahead by a duration.
type clock time.Duration

func (c clock) Call(_ context.Context, _ string, _, out any) error {
	out.(*rpc.CARootsReply).Now = time.Now().Add(time.Duration(c))
	return nil
}

// TestWrongClockOfAServer checks that a server, which signs for its own services, notices a
// wrong clock by the others.
func TestWrongClockOfAServer(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		first := a.leaf("web")
		d.update(func() { a.peers = []rpc.Caller{clock(-5 * day), clock(-5 * day)} })
		time.Sleep(4 * day)
		wantError(t, a.lastError(), "clock shows")
		kept := a.leaf("web") == first
		d.update(func() { a.peers = []rpc.Caller{clock(-5 * day), clock(0)} })
		time.Sleep(time.Hour)
		if !kept || a.leaf("web") == first {
			t.Errorf("kept while no server agrees: %t; want a new leaf once one does", kept)
		}
	})
}

// TestClockSetBack checks that a leaf that was signed while all clocks were ahead is replaced.
func TestClockSetBack(t *testing.T) {
	dir := t.TempDir()
	var state *ca.State
	for _, ahead := range []time.Duration{5 * day, 0} { // fake time starts again in each round
		withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
			d.update(func() { d.state = state })
			must(t, d.lead().Ensure(t.Context()))
			time.Sleep(ahead)
			a.dir, state = dir, d.stored()
			a.restart()
			synctest.Wait()
			must(t, verify(a.leaf("web"), a.roots()))
		})
	}
}

func TestDamagedFiles(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		for _, pattern := range []string{"/roots.json", "/service-*", "/*"} {
			for _, content := range []string{"", "{}", "null", `{"CertPEM": "x", "Roots": {"Roots": [{}]}}`} {
				a.leaf("web")
				synctest.Wait()
				files, _ := filepath.Glob(a.dir + pattern)
				for _, file := range files {
					must(t, os.WriteFile(file, []byte(content), 0o600))
				}
				a.restart()
				if n := len(d.logs.TakeAll()); n == 0 || n != len(files) {
					t.Errorf("%d warnings for %v with %q", n, files, content)
				}
				must(t, verify(a.leaf("web"), a.roots()))
			}
		}
	})
}

// TestLostCluster checks that agents keep their certificates while new servers wait for a restore.
func TestLostCluster(t *testing.T) {
	withAgent(t, func(t *testing.T, d *datacenter, a *agent) {
		first, saved := a.leaf("web"), d.stored()
		replace := func(s *ca.State, revoked string) {
			d.run(false, false, false)
			time.Sleep(time.Minute)
			d.update(func() { d.state, d.revoked = s, revoked })
			d.run(true, true, true)
			time.Sleep(15 * time.Minute)
		}
		replace(nil, "")
		if d.stored() != nil {
			t.Error("the empty cluster has created an authority")
		}
		other := d.agent().roots() // creates one, but the tokens are lost
		time.Sleep(15 * time.Minute)
		if a.leaf("web") != first || verify(first, a.roots()) != nil {
			t.Error("the agent has given up its certificates without new ones")
		}
		replace(d.stored(), "nobody")
		must(t, errors.Join(verify(a.leaf("web"), other), verify(a.leaf("web"), a.roots())))
		replace(saved, "nobody")
		must(t, errors.Join(verify(first, a.roots()), verify(a.leaf("web"), a.roots())))
	})
}
