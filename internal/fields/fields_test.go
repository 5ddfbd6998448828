package fields

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"consul.internal/internal/shape"
)

type limits struct {
	Datacenters   []string
	ExpirationTTL string
}

type sample struct {
	limits
	Tenancy
	Session string
	Label   string `json:"Name"`
	Hidden  string `json:"-"`
	Hash    Ignored
	Meta    Unused
	Service struct{ Tags []string }
	Checks  []*struct{ TTL string }
	Ports   map[string]struct{ Port int } `unknown:"warn"`
	Proxy   struct {
		LocalPort int
		Config    map[string]any
	} `keys:"snake"`
}

func TestRules(t *testing.T) {
	for _, tt := range []struct {
		rule       Rule
		body, want string // want is the start of the outcome
	}{
		{Refuse, `{"NAME":"a","datacenters":["x"],"Hash":"1","Checks":[null,{"ttl":"1s"}],"\u0053ession":"s"} trailing`, "passes"},
		{Refuse, `{"Datacenter":"x"}`, `refused: json: unknown field "Datacenter"; the nearest known field is "Datacenters"`},
		{Refuse, `{"TTL":"5m"}`, `refused: json: unknown field "TTL"; the nearest known field is "ExpirationTTL"`},
		{Refuse, `{"Tags":["a"]}`, `refused: json: unknown field "Tags"; another level has "Service.Tags", and here the known fields are Session`},
		{Refuse, `{"Checks":[{},{"Zzz":1}]}`, `refused: json: unknown field "Zzz" in Checks[]; the known fields are TTL`},
		{Refuse, `{"Service":{"Zzz":1},"Service":{}}`, "refused"},
		{Refuse, `{"Label":"a"}`, "refused"},
		{Refuse, `{"Hidden":"a"}`, "refused"},
		{Refuse, `{"expiration_ttl":"1h"}`, "refused"},
		{Refuse, `{"A":null,"B":"","C":[ ],"D":{ },"E":0,"F":false,"G":-0.0}`, "passes"},
		{Refuse, `{"A":[""]}`, "refused"},
		{Refuse, `{"A":0.1}`, "refused"},
		{Refuse, `{"A":"0"}`, "refused"},
		{Refuse, `{"A":null,"A":1}`, "refused"},
		{Refuse, `{"Datacenter":null}`, "refused"},
		{Refuse, `{"Nmae":""}`, "refused"},
		{RefuseZero, `{"A":null,"B":"","C":[],"D":{}}`, "passes"},
		{RefuseZero, `{"A":0}`, "refused"},
		{RefuseZero, `{"A":false}`, "refused"},
		{RefuseAll, `{"A":null}`, "refused"},
		{Decoded, `{"A":1}`, "passes"},
		{Decoded, `{"peer_name":"east"}`, "refused"},

		{Warn, `{"Datacenter":"x"}`, `warns: ignored the unknown field "Datacenter"; the nearest known field is "Datacenters"`},
		{Warn, `{"A":null}`, "passes"},
		{Warn, `{"dry_run":true}`, "refused"},
		{Warn, `{"DryRun":false}`, "passes"},
		{Refuse, `{"Ports":{"Zzz":{"Port":1}}}`, "passes"},
		{Refuse, `{"Ports":{"a":{"Zzz":1}}}`, `warns: ignored the unknown field "Zzz" in Ports.*`},
		{Refuse, `{"Meta":{"a":"b"}}`, "warns: the field Meta has no effect"},
		{Refuse, `{"Meta":{}}`, "passes"},

		{RefuseNear, `{"Version":2,"Note":"a","Team":"b"}`, "warns"},
		{RefuseNear, `{"Service":{"Tag":"a"}}`, "refused"},
		{RefuseNear, `{"Service":{"ServiceTags":["a"]}}`, "refused"},
		{RefuseNear, `{"Tag":"a"}`, "refused"},
		{RefuseNear, `{"Service":{"Session":"a"}}`, "refused"},
		{RefuseNear, `{"Tags":null}`, "passes"},

		{Warn, `{"Namespace":"Default","Partition":"","PeerName":null}`, "passes"},
		{Warn, `{"peername":"east"}`, `refused: PeerName is "east"`},
		{Warn, `{"Partition":["a"]}`, "refused"},

		{Refuse, `{"Proxy": {"local_port" : 1, "Config":{"a_b":1}}}`, `renamed: {"Proxy": {"LocalPort" : 1, "Config":{"a_b":1}}}`},
		{Refuse, `{"Proxy":{"LocalPort":1,"local_port":0}}`, "passes"},
		{Refuse, `{"Service":1,"Checks":"a","Ports":[]}`, "passes"},
		{Refuse, `{"Zzz":1`, "refused: the body is not JSON"},
	} {
		result, err := Of[sample](tt.rule).Check([]byte(tt.body))
		got := "passes"
		switch {
		case err != nil:
			got = "refused: " + err.Error()
		case len(result.Warnings) > 0:
			got = "warns: " + string(result.Warnings[0])
		case result.Renamed != nil:
			got = "renamed: " + string(result.Renamed)
		}
		if !strings.HasPrefix(got, tt.want) {
			t.Errorf("rule %d, %s: got %s, want %s", tt.rule, tt.body, got, tt.want)
		}
	}
}

// TestManyUnknownFields checks that empty fields cannot hide a slip behind the limit on comparisons, and that repeated ones do not count.
func TestManyUnknownFields(t *testing.T) {
	var different strings.Builder
	for i := range maxUnknown {
		fmt.Fprintf(&different, `"x%d":null,`, i)
	}
	for _, rule := range []Rule{Refuse, RefuseNear} {
		if _, err := Of[sample](rule).Check([]byte(`{` + different.String() + `"Datacenter":null}`)); err == nil {
			t.Errorf("rule %d accepts a slip after %d unknown fields", rule, maxUnknown)
		}
	}
	if _, err := Of[sample](Refuse).Check([]byte(`{"Checks":[` + strings.Repeat(`{"A":null},`, 2*maxUnknown) + `{}]}`)); err != nil {
		t.Error(err)
	}
}

func TestMeansDryRun(t *testing.T) {
	for _, name := range []string{"dry-run", "dry_run", "DryRun", "dry run", "--dry-run", "dry", "isDryRun", "dyr-run", "dry-rn"} {
		if !MeansDryRun(name) {
			t.Errorf("%q is not taken for a dry run", name)
		}
	}
	for _, name := range []string{"", "run", "rerun", "drain", "laundry", "dc"} {
		if MeansDryRun(name) {
			t.Errorf("%q is taken for a dry run", name)
		}
	}
}

// FuzzCheck compares the strictest rule with that of encoding/json.
func FuzzCheck(f *testing.F) {
	type plain struct {
		Key   string
		Items []struct{ N int }
		Named map[string]*struct{ Sub struct{ B bool } }
	}
	for _, seed := range []string{
		`{"Key":"a\"}","Items":[{"n":1},{}],"Named":{"x":{"Sub":{"B":true}},"y":null}}`, `{"Items":[{"M":-1e3}]} x`, `{"\u212aey":""}`,
		`{"Named":{"x":{"Sub":{"C":[[],{"a":null}]}}}}`, `null`, `1x`, `truex`, ` [`, `{"proxy":{"local_port":1}}`,
	} {
		f.Add([]byte(seed))
	}
	strict, rich := Of[plain](RefuseAll), Of[sample](RefuseNear)
	f.Fuzz(func(t *testing.T, body []byte) {
		if shape.JSON(body) != nil {
			return
		}
		if result, _ := rich.Check(body); result.Renamed != nil && json.Valid(body) && !json.Valid(result.Renamed) {
			t.Fatalf("%s became %s", body, result.Renamed)
		}
		_, got := strict.Check(body)
		if json.NewDecoder(bytes.NewReader(body)).Decode(new(plain)) != nil {
			return
		}
		dec := json.NewDecoder(bytes.NewReader(body))
		dec.DisallowUnknownFields()
		if want := dec.Decode(new(plain)); (got == nil) != (want == nil) || errors.Is(got, ErrNotJSON) {
			t.Fatalf("%s: got %v, but encoding/json says %v", body, got, want)
		}
	})
}
