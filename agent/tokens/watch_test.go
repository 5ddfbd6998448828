package tokens

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/acl"
	"consul.internal/internal/fault"
)

func accessor(secret string) string { return "id-of-" + strings.TrimPrefix(secret, "secret ") }

// issuer knows when its tokens expire; zero means never.
type issuer struct {
	mu   sync.Mutex
	ends map[string]time.Time // by secret
	down bool
}

func (i *issuer) ask(_ context.Context, secret string) (*acl.Resolution, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	end, there := i.ends[secret]
	switch {
	case i.down:
		return nil, fault.Newf(fault.Unavailable, "no server")
	case !there || (!end.IsZero() && !time.Now().Before(end)):
		return nil, fault.Newf(fault.NotFound, "ACL not found")
	case end.IsZero():
		return &acl.Resolution{Accessor: accessor(secret)}, nil
	}
	return &acl.Resolution{Accessor: accessor(secret), Ends: &end}, nil
}

func (i *issuer) set(change func()) {
	i.mu.Lock()
	defer i.mu.Unlock()
	change()
}

// watched runs a test with a Watcher. said returns the log lines since its last call,
// as "time token accessor text".
func watched(t *testing.T, files map[Kind]string, test func(i *issuer, store *Store, w *Watcher, said func() []string)) {
	synctest.Test(t, func(t *testing.T) {
		i := &issuer{ends: map[string]time.Time{}}
		for _, secret := range files {
			i.ends[secret] = time.Time{}
		}
		store := open(t, files, "", Never)
		core, logs := observer.New(zap.InfoLevel)
		w := NewWatcher(store, i.ask, zap.New(core))
		store.Changed(w.Check)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		began := time.Now()
		said := func() (out []string) {
			t.Helper()
			synctest.Wait()
			for _, e := range logs.TakeAll() {
				m := e.ContextMap()
				what := "?"
				for _, s := range []string{"expires soon", "is invalid", "is valid again", "it refuses"} {
					if strings.Contains(e.Message, s) {
						what = s
					}
				}
				if strings.Contains(fmt.Sprint(e.Message, m), "secret ") {
					t.Errorf("a secret is in the log: %s %v", e.Message, m)
				}
				if e.Level == zap.WarnLevel && what != "it refuses" && !strings.Contains(e.Message, fmt.Sprintf("set-agent-token %v SECRET", m["token"])) {
					t.Errorf("no remedy: %s", e.Message)
				}
				out = append(out, fmt.Sprintf("%v %v %.7v %s", e.Time.Sub(began).Round(time.Hour), m["token"], m["accessor"], what))
			}
			return out
		}
		go w.Run(ctx)
		synctest.Wait()
		test(i, store, w, said)
	})
}

func expect(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

// TestTokensEnd checks that a warning names a token of the agent days before it
// expires, and again when it has expired.
func TestTokensEnd(t *testing.T) {
	all := map[Kind]string{
		Default: "secret 1", Agent: "secret 2", Replication: "secret 3", DNS: "secret 4", FileService: "secret 5", Recovery: "known to no server",
	}
	watched(t, all, func(i *issuer, store *Store, w *Watcher, said func() []string) {
		expect(t, "valid", said())
		const day = 24 * time.Hour
		i.set(func() {
			for n := range 5 {
				i.ends[fmt.Sprintf("secret %d", n+1)] = time.Now().Add(time.Duration(8+n) * day)
			}
		})
		time.Sleep(day - time.Minute)
		expect(t, "a day before the first warning", said())
		time.Sleep(10 * time.Minute)
		expect(t, "seven days before the first ends", said(), "24h0m0s default id-of-1 expires soon")
		time.Sleep(day)
		expect(t, "a day later", said(), "48h0m0s default id-of-1 expires soon", "48h0m0s agent id-of-2 expires soon")
	})
}

func TestTokenGone(t *testing.T) {
	watched(t, map[Kind]string{Agent: "secret 1", DNS: "secret 4"}, func(i *issuer, store *Store, w *Watcher, said func() []string) {
		i.set(func() { delete(i.ends, "secret 4") })
		if id := w.RefusedDNS("dc1", true, fault.Denied); id != "id-of-4" {
			t.Errorf("the refused token is %q", id)
		}
		expect(t, "refused by DNS", said(), "0s dns id-of-4 is invalid")
		w.RefusedDNS("dc1", true, fault.Denied)
		i.set(func() { delete(i.ends, "secret 1") })
		time.Sleep(time.Hour)
		expect(t, "the agent's token is deleted too", said(), "0s agent id-of-1 is invalid")
		i.set(func() { i.ends["secret 1"] = time.Time{} })
		time.Sleep(time.Hour)
		expect(t, "it is back", said(), "1h0m0s agent id-of-1 is valid again")

		// A server may not have replicated a new token yet.
		if err := store.Set(DNS, "secret 6"); err != nil {
			t.Fatal(err)
		}
		w.RefusedDNS("dc1", true, fault.Denied)
		synctest.Wait()
		i.set(func() { i.ends["secret 6"] = time.Time{} })
		time.Sleep(time.Hour)
		expect(t, "a new token", said())
		i.set(func() { i.down = true })
		time.Sleep(time.Hour)
		expect(t, "no server", said())

		for range 3 {
			w.RefusedDNS("dc2", false, fault.Denied)
		}
		expect(t, "a remote datacenter", said(), "4h0m0s dns id-of-6 it refuses")
	})
}

// TestTokenNeverValid checks that a token which was never valid is reported once that
// is certain.
func TestTokenNeverValid(t *testing.T) {
	watched(t, nil, func(_ *issuer, store *Store, w *Watcher, said func() []string) {
		if err := store.Set(Default, "secret 9"); err != nil {
			t.Fatal(err)
		}
		if id := w.RefusedDNS("dc1", true, fault.Denied); !strings.HasPrefix(id, "unknown") {
			t.Errorf("the refused token is %q", id)
		}
		time.Sleep(2 * checkSoon)
		expect(t, "never created", said(), "0s default unknown is invalid")
	})
}
