package saved

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/view"
)

func numbered(n int) (nodes []string) {
	for i := range n {
		nodes = append(nodes, fmt.Sprintf("n%04d", i))
	}
	return nodes
}

// edited returns r at the next index, with a changed check of one instance.
func edited(r view.Record, instance int, edit func(*catalog.Check)) view.Record {
	r.Position.Index++
	r.Changes = slices.Clone(r.Changes)
	i := *r.Changes[instance].Instance
	i.Checks = []*catalog.Check{new(*i.Checks[0])}
	edit(i.Checks[0])
	r.Changes[instance].Instance = &i
	return r
}

type countedBytes struct {
	file
	n *int
}

func (c countedBytes) Write(b []byte) (int, error) {
	*c.n += len(b)
	return c.file.Write(b)
}

func countingWrites(n *int) func(*Store) {
	return func(s *Store) {
		open := s.open
		s.open = func(path string, flag int) (file, error) {
			f, err := open(path, flag)
			return countedBytes{f, n}, err
		}
	}
}

func TestWritesFollowTheChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, written := filepath.Join(t.TempDir(), "names"), 0
		s, _ := openSaved(t, path, countingWrites(&written))
		put := func(r view.Record) {
			s.Put(r)
			time.Sleep(time.Second)
			synctest.Wait()
		}
		r := recordOf("web", 1, numbered(1000)...)
		r.Version = 1
		put(r)
		whole := written
		for i := range 10 {
			r = edited(r, 7*i, func(c *catalog.Check) { c.Output = "changed" })
			put(r)
		}
		if written != whole {
			t.Errorf("changed output has caused %d bytes of writes, want 0", written-whole)
		}
		const changes = 500 // enough for a compaction
		for i := range changes {
			r = edited(r, i, func(c *catalog.Check) { c.Status, c.Output = catalog.Critical, strings.Repeat("x", 4000) })
			r.Version = r.Position.Index
			put(r)
		}
		if each := (written - whole) / changes; each > 10_000 || int64(written) == s.size {
			t.Errorf("%d bytes for each change, and a file of %d; want at most 10,000 with a compaction", each, s.size)
		}
		again, logs := openSaved(t, path)
		got := again.Load("dc1")[0]
		if set, removed := difference(got.Changes, r.Changes); len(set)+len(removed)+logs.Len() > 0 || got.Position != r.Position {
			t.Errorf("after a restart: %d members differ at %v, with logs %v; want none at %v", len(set)+len(removed), got.Position,
				logs.All(), r.Position)
		}
	})
}

// TestDamagedPatches checks that a torn or damaged file gives a state that the name once had, with the position of that state.
func TestDamagedPatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "names")
		random, states, last := rand.New(rand.NewPCG(1, 2)), map[string]bool{"": true}, ""
		all := numbered(3 * partChanges)
		for index := range uint64(12) {
			s, _ := openSaved(t, path)
			if got := names(s); got != last {
				t.Fatalf("after a restart: got %q, want %q", got, last)
			}
			keeps := []int{10, 10, 2}[index%3] // some patches have several parts
			nodes := slices.DeleteFunc(slices.Clone(all), func(string) bool { return random.IntN(keeps) == 0 })
			s.Put(recordOf("web", index+1, nodes...))
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			last = fmt.Sprintf("web@%d %s", index+1, strings.Join(nodes, " "))
			states[last] = true
		}
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for start := 0; start < len(data); {
			end := start + recordHead + int(binary.BigEndian.Uint32(data[start+len(recordMagic):]))
			flipped := bytes.Clone(data)
			flipped[start+random.IntN(end-start)] ^= 4
			for what, damaged := range map[string][]byte{"cut": data[:start], "torn": data[:end-1], "flipped": flipped} {
				if err := os.WriteFile(path, damaged, 0o600); err != nil {
					t.Fatal(err)
				}
				s, _ := openSaved(t, path)
				if got := names(s); !states[got] || got == last {
					t.Errorf("%s at %d: got %q, want an earlier state", what, start, got)
				}
				_ = s.Close()
			}
			start = end
		}
	})
}

// TestFormerFile checks that a file of release 0.8.0 is read, and that a downgraded agent finds each name as it is now, or not at all.
func TestFormerFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "names")
		c, _ := newCodec()
		web := recordOf("web", 5, numbered(2*partChanges)...)
		content, err := c.enc.Marshal(bodyOf(key{"dc1", web.Subject}, &web))
		data := binary.BigEndian.AppendUint32([]byte(formerMagic), uint32(len(content)))
		data = binary.BigEndian.AppendUint32(data, checksum(data[len(formerMagic):], content))
		if err != nil || os.WriteFile(path, append(data, content...), 0o600) != nil {
			t.Fatal("could not write the file", err)
		}
		s, logs := openSaved(t, path)
		if got := s.Load("dc1"); len(got) != 1 || len(got[0].Changes) != len(web.Changes) || got[0].Version != 5 || logs.Len() > 0 {
			t.Fatalf("got %q with logs %v, want the whole service with version 5", names(s), logs.All())
		}
		for _, step := range []struct {
			put  view.Record
			want string // the names for release 0.8.0, with their indexes
		}{
			{recordOf("web", 6, "n0001"), "map[web:6]"},
			{recordOf("db", 7, numbered(20)...), "map[db:7 web:6]"},
			{recordOf("db", 8, numbered(21)...), "map[web:6]"},
			{recordOf("web", 9, "n0001", "n0002"), "map[web:9]"},
			{recordOf("db", 10, "n0001"), "map[db:10 web:9]"},
		} {
			s.Put(step.put)
			time.Sleep(time.Second)
			synctest.Wait()
			if got := fmt.Sprint(formerNames(t, path)); got != step.want {
				t.Errorf("release 0.8.0 would read %s, want %s", got, step.want)
			}
			data, _ := os.ReadFile(path)
			if err := os.WriteFile(path+".copy", data, 0o600); err != nil {
				t.Fatal(err)
			}
			again, _ := openSaved(t, path+".copy")
			if _ = again.Close(); names(again) != names(s) {
				t.Errorf("after a restart: got %.80q, want %.80q", names(again), names(s))
			}
		}
	})
}

// formerNames returns the indexes of the names that release 0.8.0 reads from a file.
func formerNames(t *testing.T, path string) map[string]uint64 {
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	c, _ := newCodec()
	all := map[string]uint64{}
	c.newDecoder(bytes.NewReader(data), int64(len(data))).each(func(b *body, at extent) {
		if at.former && b.Gone {
			delete(all, b.Name)
		} else if at.former {
			all[b.Name] = b.Position.Index
		}
	})
	return all
}
