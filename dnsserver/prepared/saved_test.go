package prepared

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"
	"go.uber.org/zap/zaptest"

	"consul.internal/dnsserver/authdns"
	"consul.internal/internal/boottime"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// TestSaved tests that results are on disk within a second, and that after a restart without
// servers they are returned as stale.
func TestSaved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "views", "queries")
	synctest.Test(t, func(t *testing.T) {
		down, owner := false, "a"
		gone := map[string]bool{}
		fetch := func(_ context.Context, ask authdns.PreparedQuery, _ uint64) (Answer, error) {
			switch {
			case down:
				return Answer{}, fault.Newf(fault.Unavailable, "down")
			case gone[ask.Name]:
				return Answer{}, fault.Newf(fault.Denied, "no")
			}
			return Answer{Index: 7, Sorted: true, Result: authdns.Result{
				Service: "web", Datacenter: "dc1", TTL: 9 * time.Second, HasTTL: true,
				Instances: []*catalog.Instance{{
					Node: &catalog.Node{Name: ask.Name}, Checks: []*catalog.Check{{Status: catalog.Warning}},
					Service: &catalog.Service{Name: "web", Port: 80, Proxy: catalog.Proxy{Config: map[string]any{"a": map[string]any{"b": "c"}}}},
				}},
			}}, nil
		}
		open := func() *Cache {
			c := New(DefaultConfig(), fetch)
			if err := c.Open(t.Context(), path, owner, zaptest.NewLogger(t)); err != nil {
				t.Fatal(err)
			}
			return c
		}
		saved := func() []savedResult {
			t.Helper()
			list, err := readFile(path)
			if err != nil {
				t.Fatal(err)
			}
			return list
		}
		c := open()
		for _, name := range []string{"a", "b", "c"} {
			if _, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: name, Datacenter: "dc1"}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if list := saved(); len(list) != 3 || list[0].Name != "c" || list[2].Name != "a" {
			t.Fatalf("the file has %+v after a second, want c, b, a", list)
		}
		gone["b"] = true
		if _, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "b", Datacenter: "dc1"}); !errors.Is(err, fault.Denied) {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if list := saved(); len(list) != 2 {
			t.Errorf("a result that may no longer be read is still in the file: %+v", list)
		}
		if _, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "d", Datacenter: "dc1"}); err != nil {
			t.Fatal(err)
		}
		if err := c.Close(); err != nil { // saves the rest
			t.Fatal(err)
		}
		down = true
		c = open()
		for name, known := range map[string]bool{"a": true, "b": false, "c": true, "d": true} {
			res, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: name, Datacenter: "dc1"})
			if known != (err == nil) {
				t.Errorf("%s after a restart: %v", name, err)
			}
			if known && (!res.Stale || !res.HasTTL || res.TTL != 9*time.Second || res.Service != "web" || res.Datacenter != "dc1" ||
				res.Instances[0].Node.Name != name || res.Instances[0].Status() != catalog.Warning || res.Instances[0].Service.Port != 80) {
				t.Errorf("%s after a restart: %+v", name, res)
			}
		}
		// Results of another owner are neither loaded nor left in the file.
		c.Forget("b")
		down = false
		if _, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "e", Datacenter: "dc1"}); err != nil {
			t.Fatal(err)
		}
		for _, owner = range []string{"b", "a"} {
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
			c = open()
			time.Sleep(time.Second)
			synctest.Wait()
			if list := saved(); (owner == "b" && (len(list) != 1 || list[0].Name != "e")) || (owner == "a" && len(list) != 0) {
				t.Errorf("owner %s: the file has %+v", owner, list)
			}
		}
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

func TestSavedDamaged(t *testing.T) {
	whole := func(list []savedResult) []byte {
		raw, err := cbor.Marshal(list)
		if err != nil {
			t.Fatal(err)
		}
		return append(binary.LittleEndian.AppendUint32([]byte(fileMagic), checksum(raw)), raw...)
	}
	good := whole([]savedResult{{Name: "a", Answer: Answer{Index: 1}}})
	flipped := append([]byte{}, good...)
	flipped[len(flipped)-1] ^= 1
	for name, data := range map[string][]byte{
		"empty": nil, "cut off": good[:len(good)-1], "a bit": flipped, "something else": []byte("hello, this is a text"),
		"no node": whole([]savedResult{{Answer: Answer{Result: authdns.Result{Instances: []*catalog.Instance{{Service: &catalog.Service{}}}}}}}),
		"no check": whole([]savedResult{{Answer: Answer{Result: authdns.Result{Instances: []*catalog.Instance{{
			Node: &catalog.Node{}, Service: &catalog.Service{}, Checks: []*catalog.Check{nil},
		}}}}}}),
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "queries")
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
			if list, err := readFile(path); err == nil {
				t.Fatalf("no error; the result is %+v", list)
			}
			c := New(DefaultConfig(), nil)
			if err := c.Open(t.Context(), path, "", zaptest.NewLogger(t)); err != nil {
				t.Fatal(err)
			}
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// FuzzDecode tests that no file results in an incomplete instance.
func FuzzDecode(f *testing.F) {
	first := savedResult{Name: "q", Answer: resultOn("a")}
	change, _ := newPatch(first, savedResult{Name: "q", Answer: resultOn("b")})
	list, _ := cbor.Marshal([]savedResult{first})
	patched, _ := cbor.Marshal([]patch{change})
	f.Add([]byte{0x80}, []byte{})
	f.Add(list, patched)
	f.Fuzz(func(t *testing.T, raw, change []byte) {
		data := append(binary.LittleEndian.AppendUint32([]byte(fileMagic), checksum(raw)), raw...)
		data = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(data, uint32(len(change))), checksum(change))
		list, err := decode(append(data, change...))
		if err != nil {
			return
		}
		for _, s := range list {
			for _, i := range s.Answer.Instances {
				_, _ = i.Status(), i.Node.Name+i.Service.Name
			}
		}
	})
}

// TestSavedFailover checks that a failover result is saved when its instances change, although its index does not.
func TestSavedFailover(t *testing.T) {
	path := filepath.Join(t.TempDir(), "queries")
	synctest.Test(t, func(t *testing.T) {
		var address string
		c := New(DefaultConfig(), func(context.Context, authdns.PreparedQuery, uint64) (Answer, error) {
			instance := &catalog.Instance{Node: &catalog.Node{Name: "n"}, Service: &catalog.Service{ID: "web", Address: address}}
			return Answer{Index: 7, Result: authdns.Result{Service: "web", Datacenter: "dc2", Instances: []*catalog.Instance{instance}}}, nil
		})
		if err := c.Open(t.Context(), path, "", zaptest.NewLogger(t)); err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for _, address = range []string{"10.2.0.1", "10.2.0.2"} {
			if _, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "q"}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			synctest.Wait()
			if list, err := readFile(path); err != nil || len(list) != 1 || list[0].Answer.Instances[0].Service.Address != address {
				t.Errorf("the file lacks %s: %v", address, err)
			}
		}
	})
}

// TestSavedResultKeepsItsAge restarts an agent that then reaches only a server without a leader. The server's result
// replaces the saved one unless it is older.
func TestSavedResultKeepsItsAge(t *testing.T) {
	for offset, want := range map[time.Duration]string{-5 * time.Second: "saved", 5 * time.Second: "server's"} {
		path := filepath.Join(t.TempDir(), "queries")
		synctest.Test(t, func(t *testing.T) {
			run := func(node string, confirmed time.Time, stale bool) string {
				a := resultOn(node)
				a.Confirmed, a.Stale = confirmed, stale
				return askAfterStart(t, path, a, nil)
			}
			began := time.Now()
			run("saved", began, false)
			time.Sleep(time.Minute)
			if got := run("server's", began.Add(offset), true); got != want {
				t.Errorf("the server's result is %v newer: got the %s one, want the %s one", offset, got, want)
			}
		})
	}
}

// TestCrashKeepsTheLastResult starts an agent without servers from the file of one that has just answered. The results are not
// watched, so the result before the last one can be of any age.
func TestCrashKeepsTheLastResult(t *testing.T) {
	path := filepath.Join(t.TempDir(), "queries")
	synctest.Test(t, func(t *testing.T) {
		var node string
		ask := authdns.PreparedQuery{Name: "q"}
		c := New(DefaultConfig(), func(context.Context, authdns.PreparedQuery, uint64) (Answer, error) { return resultOn(node), nil })
		if err := c.Open(t.Context(), path, "", zaptest.NewLogger(t)); err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for _, node = range []string{"first", "second", "third"} {
			if _, err := c.Execute(t.Context(), ask); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			data, err := os.ReadFile(path)
			if err == nil {
				err = os.WriteFile(path+".crashed", data, 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
			got := askAfterStart(t, path+".crashed", Answer{}, fault.Newf(fault.Unavailable, "down"))
			if got != node {
				t.Errorf("after a crash: got the %s result, want the %s one", got, node)
			}
		}
	})
}

// TestSavedResultYieldsToHigherIndex restarts an agent that then reaches only a restarted server without a leader. That server cannot
// tell the age of its data, so the index decides. Indexes of different clusters say nothing.
func TestSavedResultYieldsToHigherIndex(t *testing.T) {
	for _, c := range []struct {
		index         uint64
		cluster, want string
	}{{6, "a", "saved"}, {7, "a", "saved"}, {8, "a", "server's"}, {8, "b", "saved"}} {
		path := filepath.Join(t.TempDir(), "queries")
		synctest.Test(t, func(t *testing.T) {
			a := resultOn("saved")
			a.Index, a.Cluster, a.Confirmed = 7, "a", time.Now()
			askAfterStart(t, path, a, nil)
			a = resultOn("server's")
			a.Index, a.Cluster, a.Confirmed = c.index, c.cluster, time.Now().Add(-boottime.UnknownAge)
			a.Stale, a.Lagging = true, true
			if got := askAfterStart(t, path, a, nil); got != c.want {
				t.Errorf("index %d of cluster %s: got the %s result, want the %s one", c.index, c.cluster, got, c.want)
			}
		})
	}
}

// resultOn returns a result with one instance on a node.
func resultOn(node string) Answer {
	instances := []*catalog.Instance{{Node: &catalog.Node{Name: node}, Service: &catalog.Service{}}}
	return Answer{Result: authdns.Result{Datacenter: "dc1", Instances: instances}}
}

// askAfterStart opens the file at path and executes one query, to which the servers give reply and failure. It returns the node of the
// result.
func askAfterStart(t *testing.T, path string, reply Answer, failure error) string {
	t.Helper()
	c := New(DefaultConfig(), func(context.Context, authdns.PreparedQuery, uint64) (Answer, error) { return reply, failure })
	if err := c.Open(t.Context(), path, "", zaptest.NewLogger(t)); err != nil {
		t.Fatal(err)
	}
	r, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: "q"})
	if err := errors.Join(err, c.Close()); err != nil {
		t.Fatal(err)
	}
	return r.Instances[0].Node.Name
}

func TestEvictionInUseIsReported(t *testing.T) {
	for pause, want := range map[time.Duration]bool{time.Second: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			cfg := DefaultConfig()
			cfg.Instances = 1
			c := New(cfg, func(context.Context, authdns.PreparedQuery, uint64) (Answer, error) { return resultOn("n"), nil })
			defer c.Close()
			for _, name := range []string{"a", "b"} {
				time.Sleep(pause)
				if _, err := c.Execute(t.Context(), authdns.PreparedQuery{Name: name}); err != nil {
					t.Fatal(err)
				}
			}
			if last, got := c.LastEviction(); got != want || (got && last.Query != "a") {
				t.Errorf("after a pause of %v: LastEviction = %+v, %t; want %t", pause, last, got, want)
			}
		})
	}
}
