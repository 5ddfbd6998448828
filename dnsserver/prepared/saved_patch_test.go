package prepared

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
	"consul.internal/steer"
	"consul.internal/test/harness"
)

// fetched returns a result as a server sends it: shuffled, and with new copies of the instances, which have the given ports.
func fetched(random *rand.Rand, index uint64, ports map[int]int, steered bool) savedResult {
	var all []*catalog.Instance
	for id, port := range ports {
		all = append(all, &catalog.Instance{Node: &catalog.Node{Name: "n"}, Service: &catalog.Service{ID: fmt.Sprint(id), Port: port}})
	}
	a := Answer{Index: index, Result: authdns.Result{Service: "web", Instances: all}}
	if steered {
		a.Candidates = &steer.Candidates{Sites: []steer.Site{{Instances: slices.Clone(all), Failing: []steer.Other{{
			Instance: &catalog.Instance{Node: &catalog.Node{Name: "down"}, Service: &catalog.Service{}}, Health: steer.Failing,
		}}}}}
	}
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return savedResult{Name: "q", Answer: a}
}

func TestChangeCostsItsSize(t *testing.T) {
	random, ports := rand.New(rand.NewPCG(1, 2)), map[int]int{}
	for id := range 1000 {
		ports[id] = 80
	}
	for _, steered := range []bool{false, true} {
		f := &file{path: filepath.Join(t.TempDir(), "queries")}
		grows := func(r savedResult) int64 {
			before, _ := os.Stat(f.path)
			if err := f.write("", []savedResult{r}, nil); err != nil {
				t.Fatal(err)
			}
			after := harness.Good(os.Stat(f.path))(t)
			if got := harness.Good(readFile(f.path))(t); len(got) != 1 || !reflect.DeepEqual(got[0].Answer.Result, r.Answer.unshuffled().Result) {
				t.Fatalf("the file differs from the result with the index %d", r.Answer.Index)
			}
			if before == nil || !os.SameFile(before, after) {
				return after.Size()
			}
			return after.Size() - before.Size()
		}
		grows(fetched(random, 1, ports, steered))
		for index := uint64(2); index < 20; index += 2 {
			if id := random.IntN(1200); index%3 == 0 && ports[id] != 0 {
				delete(ports, id)
			} else {
				ports[id]++
			}
			if n := grows(fetched(random, index, ports, steered)); n == 0 || n > 2<<10 {
				t.Errorf("one changed instance has written %d bytes, want some, and at most 2 KiB", n)
			}
			if n := grows(fetched(random, index+1, ports, steered)); n != 0 {
				t.Errorf("a new index alone has written %d bytes, want none", n)
			}
		}
	}
}

func TestPatchesSurviveOnlyWhole(t *testing.T) {
	random, f := rand.New(rand.NewPCG(1, 2)), &file{path: filepath.Join(t.TempDir(), "queries")}
	var ends []int
	for _, write := range [][2][]savedResult{
		{{fetched(random, 1, map[int]int{1: 80}, false)}},
		{{fetched(random, 2, map[int]int{1: 81}, false)}},
		{nil, {{Name: "q", Answer: Answer{Index: 3}}}},
		{{fetched(random, 4, map[int]int{2: 80}, false)}},
	} {
		if err := f.write("", write[0], write[1]); err != nil {
			t.Fatal(err)
		}
		ends = append(ends, len(harness.Good(os.ReadFile(f.path))(t)))
	}
	data := harness.Good(os.ReadFile(f.path))(t)
	for size := ends[0]; size <= len(data); size++ {
		complete, _ := slices.BinarySearch(ends, size+1)
		list, err := decode(data[:size])
		if err == nil && len(list) == 1 && list[0].Name == "" {
			list = list[0].Emptied
		}
		if err != nil || len(list) != 1 || list[0].Answer.Index != uint64(complete) {
			t.Fatalf("the first %d bytes give %+v and %v, want the result with the index %d", size, list, err, complete)
		}
	}
	data[ends[1]-1] ^= 1
	if list, err := decode(data); err == nil {
		t.Errorf("a damaged patch before others gives %+v, want an error", list)
	}
}

// A seeded sequence gives each name a result, a tombstone or nothing. The file must follow every step.
func TestFileFollowsEveryChange(t *testing.T) {
	random, f := rand.New(rand.NewPCG(1, 2)), &file{path: filepath.Join(t.TempDir(), "queries")}
	describe := func(results, tombstones []savedResult) (all []string) {
		for _, r := range results {
			tombstones = append(tombstones, r.Emptied...)
			if r.Name != "" {
				all = append(all, fmt.Sprintf("%s has the port %d", r.Name, r.Answer.Instances[0].Service.Port))
			}
		}
		for _, r := range tombstones {
			all = append(all, fmt.Sprintf("%s is empty since %d", r.Name, r.Answer.Index))
		}
		slices.Sort(all)
		return all
	}
	for step := 1; step <= 100; step++ {
		var results, tombstones []savedResult
		for _, name := range []string{"a", "b"} {
			switch r := fetched(random, uint64(step), map[int]int{1: step}, false); random.IntN(3) {
			case 0:
				r.Name = name
				results = append(results, r)
			case 1:
				tombstones = append(tombstones, savedResult{Name: name, Answer: Answer{Index: uint64(step)}})
			}
		}
		if err := f.write("", results, tombstones); err != nil {
			t.Fatal(err)
		}
		if got, want := describe(harness.Good(readFile(f.path))(t), nil), describe(results, tombstones); !slices.Equal(got, want) {
			t.Fatalf("after step %d the file says %q, want %q", step, got, want)
		}
	}
}

func TestCompactedSharesWithoutChange(t *testing.T) {
	ports := map[int]int{}
	for id := range 100 {
		ports[id] = 80
	}
	a := fetched(rand.New(rand.NewPCG(1, 2)), 1, ports, true).Answer.mapLists(func(list []*catalog.Instance, _ bool) (copies []*catalog.Instance) {
		for n, i := range list {
			copies = append(copies, &catalog.Instance{Node: new(*i.Node), Service: new(*i.Service)})
			copies[n].Service.Meta = map[string]string{"digits": fmt.Sprint(len(i.Service.ID))}
		}
		return copies
	})
	got := a.compacted()
	instances, nodes, metadata := map[*catalog.Instance]bool{}, map[*catalog.Node]bool{}, map[uintptr]bool{}
	for _, i := range got.held() {
		instances[i], nodes[i.Node], metadata[reflect.ValueOf(i.Service.Meta).Pointer()] = true, true, true
	}
	if !reflect.DeepEqual(got, a) || len(instances) != 101 || len(nodes) != 2 || len(metadata) != 3 {
		t.Errorf("got %d instances, %d nodes and %d maps, want an equal answer with 101, 2 and 3", len(instances), len(nodes), len(metadata))
	}
}
