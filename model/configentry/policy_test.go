package configentry

import (
	"encoding/json"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/internal/hclconf"
	"consul.internal/model/catalog"
)

// fromHCL decodes and prepares an entry.
func fromHCL(kind, name, fields string) (*Entry, error) {
	root, err := hclconf.Parse("entry.hcl", fmt.Appendf(nil, "Kind = %q\nName = %q\n%s\n", kind, name, fields))
	if err != nil {
		return nil, err
	}
	e, err := Decode(root.Any().(map[string]any))
	if err != nil {
		return nil, err
	}
	return e, e.Prepare()
}

func mustHCL(t *testing.T, kind, name, fields string) *Entry {
	t.Helper()
	e, err := fromHCL(kind, name, fields)
	if err != nil {
		t.Fatalf("fromHCL(%s) failed: %v", fields, err)
	}
	return e
}

// entryList is a Set in which later entries replace earlier ones.
type entryList []*Entry

func (l entryList) Get(kind, name string) (found *Entry) {
	for _, e := range l {
		if e.Kind == kind && catalog.EqualFold(e.Name, name) {
			found = e
		}
	}
	return found
}

func (l entryList) List(kind string) iter.Seq[*Entry] {
	return slices.Values(slices.DeleteFunc(slices.Clone(l), func(e *Entry) bool { return e.Kind != kind }))
}

const everyDefault = `Weighted = true, Answers = 2, Prefer = "zone", Failover = ["dc2", "Nearest"], spill_below = 70, min_healthy = 2
	Sticky = true, Warmup = "30s", last_resort = "unreachable", max_stale = "5s"`

func TestEffectivePolicy(t *testing.T) {
	defaults := mustHCL(t, KindTrafficPolicy, "*", everyDefault)
	inherited := catalog.Policy{
		Weighted: true, Answers: 2, Prefer: catalog.PreferZone, Failover: []string{"dc2", catalog.Nearest}, SpillBelow: 70, MinHealthy: 2,
		Sticky: true, Warmup: 30 * time.Second, LastResort: catalog.ResortUnreachable, MaxStale: 5 * time.Second, DefaultFailover: true,
	}
	if got := EffectivePolicy("web", nil, defaults); !reflect.DeepEqual(got, &inherited) {
		t.Errorf("defaults alone: %+v", got)
	}
	if got := EffectivePolicy("Consul", nil, defaults); got != nil {
		t.Errorf("the service consul has %+v", got)
	}
	want := inherited
	want.Own, want.DefaultFailover, want.Failover, want.Sticky = true, false, []string{"dc3"}, false
	want.Split = []catalog.Leg{{Weight: 90}, {Weight: 0.5, To: catalog.Target{Service: "api", Subset: "v1", Datacenter: "dc2"}}}
	for _, split := range []string{
		`Split = [{ Weight = 90, Service = "WEB" }, { Weight = 0.5, Service = "api", ServiceSubset = "v1", Datacenter = "dc2" }]`,
		`split { weight = 90 } split { weight = 0.5, service = "api", service_subset = "v1", datacenter = "dc2" }`,
	} {
		own := mustHCL(t, KindTrafficPolicy, "web", `Failover = ["dc3"], Sticky = false, `+split)
		if got := EffectivePolicy("web", own, defaults); !reflect.DeepEqual(got, &want) {
			t.Errorf("EffectivePolicy with %s = %+v, want %+v", split, got, &want)
		}
		if got := DraftPolicy("Web", own, nil, defaults); !reflect.DeepEqual(got, &want) {
			t.Errorf("as a draft: %+v", got)
		}
		if got := DraftPolicy("web", defaults, own, nil); !reflect.DeepEqual(got, &want) {
			t.Errorf("with a draft of the defaults: %+v", got)
		}
		if got := DraftPolicy("db", own, nil, defaults); !reflect.DeepEqual(got, &inherited) {
			t.Errorf("with the draft of another service: %+v", got)
		}
	}
}

func TestEmptyValuesSurviveEncodings(t *testing.T) {
	defaults := mustHCL(t, KindTrafficPolicy, "*", everyDefault)
	off := mustHCL(t, KindTrafficPolicy, "web", `Weighted = false, Answers = 0, Prefer = "", Failover = [], SpillBelow = 0
		MinHealthy = 0, Split = [], Sticky = false, Warmup = "0s", LastResort = "", MaxStale = "0s"`)
	unset := mustHCL(t, KindTrafficPolicy, "web", "")
	if EffectivePolicy("web", off, defaults) != nil || !EffectivePolicy("web", unset, defaults).Weighted || off.Same(unset) {
		t.Error("empty values and unset ones are not told apart")
	}
	for name, codec := range map[string]struct {
		encode func(any) ([]byte, error)
		decode func([]byte, any) error
	}{"JSON": {json.Marshal, json.Unmarshal}, "CBOR": {cbor.Marshal, cbor.Unmarshal}} {
		for _, e := range []*Entry{off, unset, defaults} {
			back := new(Entry)
			raw, err := codec.encode(e)
			if err == nil {
				err = codec.decode(raw, back)
			}
			if err != nil || !reflect.DeepEqual(back, e) {
				t.Errorf("%s: %q is decoded as %+v, %v", name, raw, back.policy(), err)
			}
		}
	}
}

func TestBadPolicies(t *testing.T) {
	for fields, want := range map[string]string{
		`Answers = -1`:              "Answers is -1",
		`SpillBelow = 101`:          "SpillBelow is 101",
		`MinHealthy = -2`:           "MinHealthy is -2",
		`Prefer = "rack"`:           `Prefer is "rack"`,
		`LastResortBelow = 101`:     `LastResortBelow is 101`,
		`LastResortBelow = -1`:      `LastResortBelow is -1`,
		`LastResort = "any"`:        `LastResort is "any"`,
		`Warmup = "61m"`:            "Warmup is 1h1m0s",
		`Warmup = 30`:               "Warmup is 30ns",
		`MaxStale = "1s"`:           "MaxStale is 1s",
		`MaxStale = "soon"`:         "'MaxStale'",
		`spil_below = 1`:            `"spil_below"; nearest valid key is "SpillBelow"`,
		`Split { Wieght = 1 }`:      `"Split[0].Wieght"; nearest valid key is "Weight"`,
		`Failover = ["dc2", "DC2"]`: "Failover[1]",
		`Failover = ["dc2,dc3"]`:    "Failover[0]",
		`Failover = [""]`:           "Failover[0]",

		`Failover = [` + strings.Repeat(`"a",`, 33) + `]`:           "Failover has 33",
		strings.Repeat("Split { Weight = 1 }\n", 33):                "Split has 33",
		`Split = [{ Weight = 0 }, { Datacenter = "dc2" }]`:          "Split has only weights of 0",
		`Split = [{ Weight = 1 }, { Weight = -1, Service = "a" }]`:  "Split[1].Weight is -1",
		`Split = [{ Weight = "NaN" }]`:                              "Split[0].Weight is NaN",
		`Split = [{ Weight = 1 }, { Weight = 1, Service = "Web" }]`: "Split[1] has the same",
		`Split = [{ Weight = 1, Service = "*" }]`:                   "Split[0].Service",
		`Split = [{ Weight = 1, ServiceSubset = "a.b" }]`:           "Split[0].ServiceSubset",
		`Split = [{ Weight = 1, Datacenter = "nearest" }]`:          "Split[0].Datacenter",
	} {
		if _, err := fromHCL(KindTrafficPolicy, "web", fields); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", fields, err, want)
		}
	}
	for name, want := range map[string]string{"*": "Split cannot be set", "web-*": "Name: wildcard"} {
		if _, err := fromHCL(KindTrafficPolicy, name, "Split { Weight = 1 }"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", name, err, want)
		}
	}
}

func TestSplitLoops(t *testing.T) {
	split := func(from, to string) *Entry {
		return mustHCL(t, KindTrafficPolicy, from, "Split { Weight = 1 }\nSplit { Weight = 1, "+to+" }")
	}
	redirect := func(from, to string) *Entry { return mustHCL(t, KindServiceResolver, from, "Redirect { "+to+" }") }
	const a, b, c = `Service = "A"`, `Service = "b"`, `Service = "c"`
	for name, tt := range map[string]struct {
		entries entryList // the last one is written
		want    string
	}{
		"two splits":          {entryList{split("b", a), split("a", b)}, `Split[1] of "a", Split[1] of "b"`},
		"through a redirect":  {entryList{redirect("b", a), split("a", b)}, `Split[1] of "a", Redirect of "b"`},
		"the redirect last":   {entryList{split("a", b), split("b", c), redirect("c", a)}, `Redirect of "c", Split[1] of "a", Split[1] of "b"`},
		"another datacenter":  {entryList{split("b", a), split("a", b+`, Datacenter = "dc2"`)}, ""},
		"its own subset":      {entryList{split("a", a+`, ServiceSubset = "v1"`)}, ""},
		"two ways to one":     {entryList{split("b", c), redirect("a", c), split("a", b)}, ""},
		"a loop elsewhere":    {entryList{split("b", c), split("c", b), split("a", b)}, ""},
		"the loop is removed": {entryList{split("b", a), split("a", b), split("a", c)}, ""},
	} {
		last := len(tt.entries) - 1
		put := tt.entries[last]
		err := Admit(tt.entries[:last], put.Kind, put.Name, put)
		if (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s: %v, want %q", name, err, tt.want)
		}
	}
}

func TestNesting(t *testing.T) {
	chain := func(kind, format string, from, to int) (list entryList) {
		for i := from; i < to; i++ {
			e := mustHCL(t, kind, fmt.Sprint("s", i), fmt.Sprintf(format, fmt.Sprint("s", i+1)))
			e.Active = true
			list = append(list, e)
		}
		return list
	}
	splits := func(from, to int) entryList {
		return chain(KindTrafficPolicy, "Split { Weight = 1, Service = %q }", from, to)
	}
	redirects := func(from, to int) entryList { return chain(KindServiceResolver, "Redirect { Service = %q }", from, to) }
	splitters := func(from, to int) entryList {
		return chain(KindServiceSplitter, "Splits = [{ Weight = 100, Service = %q }]", from, to)
	}
	wide := func(name string, legs int) *Entry {
		text := ""
		for i := range legs {
			text += fmt.Sprintf("Split { Weight = 1, Service = \"%s%d\" }\n", name, i)
		}
		return mustHCL(t, KindTrafficPolicy, name, text)
	}
	for name, tt := range map[string]struct {
		entries entryList // the last one is written
		want    string
	}{
		"four splits":          {splits(1, 5), ""},
		"the fifth last":       {splits(1, 6), `refused: 4 splits in a row are followed, and a lookup would end early on its way through "s1", "s2"`},
		"the first last":       {slices.Concat(splits(2, 6), splits(1, 2)), "refused: 4 splits"},
		"the middle last":      {slices.Concat(splits(1, 3), splits(4, 6), splits(3, 4)), "refused: 4 splits"},
		"a redirect joins":     {slices.Concat(splits(1, 3), splits(4, 7), redirects(3, 4)), "refused: 4 splits"},
		"stored already":       {slices.Concat(splits(1, 6), splits(3, 4)), ""},
		"seven redirects":      {redirects(1, 8), ""},
		"eight redirects":      {redirects(1, 9), "refused: 7 redirects"},
		"through a datacenter": {chain(KindServiceResolver, `Redirect { Service = %q, Datacenter = "dc1" }`, 1, 9), "refused: 7 redirects"},
		"five splitters":       {splitters(1, 6), "warning: in the mesh, at most 4 splits"},
		"one that is hidden":   {splits(0, 5), "refused: through services that the token may not all read"},
		"64 legs":              {entryList{wide("w0", 32), wide("w1", 32), wide("w", 3)}, ""},
		"divided beyond them":  {entryList{wide("w0", 32), wide("w1", 32), wide("w", 3), wide("w2", 2)}, "refused: until it has 64 legs"},
	} {
		last := len(tt.entries) - 1
		put := tt.entries[last]
		warnings, err := AdmitNesting(tt.entries[:last], put.Kind, put.Name, put, func(service string) bool { return service != "s0" })
		how, text, _ := strings.Cut(tt.want, ": ")
		if (err != nil) != (how == "refused") || (warnings != nil) != (how == "warning") || !strings.Contains(fmt.Sprint(warnings, err), text) {
			t.Errorf("%s: %v, %v; want %q", name, warnings, err, tt.want)
		}
	}
	hiding := slices.Concat(splits(1, 2), redirects(2, 3), splits(3, 7), entryList{mustHCL(t, KindTrafficPolicy, "s2", "Sticky = true")})
	warnings, err := AdmitNesting(hiding, KindTrafficPolicy, "s2", nil, func(string) bool { return true })
	if err != nil || !strings.Contains(fmt.Sprint(warnings), "without it, at most 4 splits") {
		t.Errorf("deleting the policy that hides a split: %v, %v", warnings, err)
	}
}

func TestPolicyWarnings(t *testing.T) {
	policy := func(name, fields string) *Entry { return mustHCL(t, KindTrafficPolicy, name, fields) }
	resolver := func(fields string) *Entry { return mustHCL(t, KindServiceResolver, "web", fields) }
	const (
		failover, meshOnly = `Failover = { "*" = { Datacenters = ["dc2"] } }`, `, Meta = { "affects-dns" = "false" }`
		subsets, canary    = `Subsets = { v1 = { OnlyPassing = true } }`, `Split { Weight = 1, ServiceSubset = "v1" }`
	)
	for i, tt := range []struct {
		entries entryList // the last one was written
		want    string
	}{
		{entryList{policy("web", "")}, "sets no field"},
		{entryList{policy("web", `Weighted = true, Answers = 500, Failover = ["dc2", "nearest"], SpillBelow = 70`)}, ""},
		{entryList{policy("web", `Failover = ["dc2", "dc9"]`)}, `Failover[1] leads to the unknown datacenter "dc9"`},
		{entryList{policy("web", `Split { Weight = 1, Datacenter = "dc9" }`)}, "Split[0].Datacenter leads to the unknown"},
		{entryList{policy("web", canary)}, `Split[0].ServiceSubset: the service-resolver of "web" has no subset "v1"`},
		{entryList{resolver(subsets), policy("web", canary)}, ""},
		{entryList{resolver(subsets + meshOnly), policy("web", canary)}, "for the mesh only"},
		{entryList{policy("web", canary), resolver(subsets)}, ""},
		{entryList{policy("web", canary), resolver("")}, `traffic-policy "web": Split[0].ServiceSubset`},
		{entryList{policy("web", canary), resolver(subsets + meshOnly)}, "for the mesh only"},
		{entryList{policy("db", canary), resolver("")}, ""},
		{entryList{policy("db", `Split { Weight = 1, Service = "Web", ServiceSubset = "v1" }`), resolver("")}, `traffic-policy "db"`},
		{entryList{policy("db", `Split { Weight = 1, Service = "web" }`)}, `Split[0].Service: "web" has no instance`},
		{entryList{resolver(""), policy("db", `Split { Weight = 1, Service = "web" }`)}, ""},
		{entryList{policy("web", ""), policy("db", `Split { Weight = 1, Service = "web" }`)}, ""},
		{entryList{policy("db", `Split { Weight = 1, Service = "web", Datacenter = "dc2" }`)}, ""},
		{entryList{policy("db", `Split = [{ Weight = 1 }, { Service = "api" }]`)}, "Split[1] has no Weight"},
		{entryList{policy("db", `Split = [{ Weight = 1 }, { Weight = 0, Service = "api" }]`)}, ""},
		{entryList{policy("*", `Prefer = "region"`)}, "no node or service of this datacenter has a region"},
		{entryList{policy("*", `Prefer = "zone"`)}, ""},
		{entryList{resolver(failover), policy("web", `Failover = ["dc2"]`)}, "Failover of the traffic-policy has no effect"},
		{entryList{policy("web", `Failover = ["dc2"]`), resolver(failover)}, "Failover of the traffic-policy has no effect"},
		{entryList{resolver(failover + meshOnly), policy("web", `Failover = ["dc2"]`)}, ""},
		{entryList{policy("web", `SpillBelow = 70`)}, "SpillBelow has no effect"},
		{entryList{policy("web", `MinHealthy = 2`)}, "MinHealthy has no effect"},
		{entryList{policy("*", `Prefer = "node"`), policy("web", `MinHealthy = 2`)}, ""},
		{entryList{resolver(failover), policy("web", `MinHealthy = 2`)}, ""},
		{entryList{mustHCL(t, KindServiceSplitter, "web", `Splits { Weight = 100 }`)}, ""},
		{entryList{mustHCL(t, KindTrafficPolicy, "web", `Split = []`), mustHCL(t, KindServiceSplitter, "web", `Splits { Weight = 100 }`)},
			"service-splitter has no effect, because a traffic-policy sets Split"},
		{entryList{mustHCL(t, KindTrafficPolicy, "*", `Sticky = true`), resolver(`LoadBalancer { Policy = "least_request" }`)},
			"LoadBalancer has no effect, because a traffic-policy sets Sticky"},
		{entryList{resolver(`PrioritizeByLocality { Mode = "failover" }`)}, ""},
	} {
		zones := func() (zone, region bool) { return true, false }
		registered := func(service string) bool { return service == "api" }
		got := tt.entries[len(tt.entries)-1].WarningsIn(Surroundings{[]string{"dc1", "dc2"}, tt.entries, zones, registered, nil, nil})
		if len(got) != min(1, len(tt.want)) || (tt.want != "" && !strings.Contains(string(got[0]), tt.want)) {
			t.Errorf("case %d: %q, want %q", i, got, tt.want)
		}
	}
}
