package definition

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"consul.internal/internal/hclconf"
)

func read(t *testing.T, text string) *Set {
	t.Helper()
	root, err := hclconf.Parse("x.hcl", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	var f struct {
		Services []Service `hcl:"services,service"`
		Checks   []Check   `hcl:"checks,check"`
	}
	if _, err := hclconf.Decode(root, &f, hclconf.Options{Loose: true}); err != nil {
		t.Fatal(err)
	}
	return &Set{Services: f.Services, Checks: f.Checks}
}

func same(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s\n%s\nwant\n%s", what, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// TestExamine checks that all mistakes are reported with their positions.
func TestExamine(t *testing.T) {
	set := read(t, `
service { port = 70000 }
service {
  name = "web"
  id = "w"
  tags = ["a.b", "c_d", "e\nf"]
  meta { "a b" = "" }
  check { args = ["true"] interval = "1s" }
  check { id = "c" ttl = "1s" status = "Passing" }
  check { }
}
service { name = "w" }
check { name = "c" ttl = "1s" }
check { ttl = "1s" }
check { id = "m" ttl = "1s" }
check { name = "service:w:1" ttl = "1s" }
check { name = "d" ttl = "1s" service_id = "none" }
`)
	found := set.Examine(Rules{})
	const dns = "may not resolve in DNS: use letters, digits and hyphens only"
	same(t, "errors", found.Errors,
		`x.hcl:2:9: service "": Missing service name`,
		`x.hcl:2:9: service "": Invalid service port 70000: it must be between 0 and 65535`,
		`x.hcl:3:9: service "web": Invalid Service Meta: Couldn't load metadata pair ('a b', ''): Key contains invalid characters`,
		`x.hcl:3:9: service "web": Invalid service tag "e\nf": it contains a control character`,
		`x.hcl:8:9: service "web": check "service:w:1": Scripts are disabled on this agent; to enable, configure 'enable_script_checks' or 'enable_local_script_checks' to true`,
		`x.hcl:12:9: service "w": duplicate service ID "w": the service at x.hcl:3:9 has it already; set a different id for each service of this agent`,
		`x.hcl:13:7: check "c": duplicate check ID "c": the check at x.hcl:9:9 has it already; set a different id for one of them`,
		`x.hcl:14:7: a check needs a name or an id`,
		`x.hcl:16:7: check "service:w:1": duplicate check ID "service:w:1": the check at x.hcl:8:9 has it already; set a different id for one of them`,
	)
	same(t, "warnings", found.Warnings,
		`x.hcl:3:9: service "web": an empty check is ignored`,
		`x.hcl:3:9: service "web": the tag "c_d" `+dns,
		`x.hcl:3:9: service "web": the tag "e\nf" `+dns,
		`x.hcl:17:7: check "d": these files define no service with the ID "none"; the agent only starts if that service is already registered`,
	)
	if set.Services[0].Pos != (hclconf.Range{}) || set.Services[1].Checks[0].Pos != (hclconf.Range{}) || set.Checks[0].Pos != (hclconf.Range{}) {
		t.Error("places are left in the definitions")
	}
	if c := set.Checks[2]; c.Name != "m" {
		t.Errorf("a check of the node without a name is %+v", c)
	}
}

// TestExamineScripts checks script checks if the setting that allows them may be in
// another file.
func TestExamineScripts(t *testing.T) {
	for _, tt := range []struct {
		rules            Rules
		errors, warnings int
	}{
		{Rules{}, 1, 0},
		{Rules{Elsewhere: true}, 0, 1},
		{Rules{Scripts: true}, 0, 0},
	} {
		found := read(t, `check { name = "c" args = ["true"] interval = "1s" }`).Examine(tt.rules)
		if len(found.Errors) != tt.errors || len(found.Warnings) != tt.warnings {
			t.Errorf("Examine(%+v) = %+v, want %d errors and %d warnings", tt.rules, found, tt.errors, tt.warnings)
		}
	}
}

func TestCheckMeta(t *testing.T) {
	full := map[string]string{}
	for i := range maxMetaPairs {
		full[fmt.Sprint("k", i)] = ""
	}
	over := map[string]string{"more": ""}
	for k := range full {
		over[k] = ""
	}
	long := strings.Repeat("x", maxMetaKey)
	for _, tt := range []struct {
		name     string
		meta     map[string]string
		reserved string
		want     []string
	}{
		{"none", nil, "", nil},
		{"64 pairs", full, "", nil},
		{"65 pairs", over, "", []string{"it cannot contain more than 64 key/value pairs"}},
		{"longest key", map[string]string{long: ""}, "", nil},
		{"longer key", map[string]string{long + "x": ""}, "", []string{"Key is too long (limit: 128 characters)"}},
		{"longest value", map[string]string{"k": strings.Repeat("v", maxMetaValue)}, "", nil},
		{"longer value", map[string]string{"k": strings.Repeat("v", maxMetaValue+1)}, "", []string{"Value is too long (limit: 512 characters)"}},
		{"reserved", map[string]string{"consul-x": "", "k": ""}, "consul-",
			[]string{"Couldn't load metadata pair ('consul-x', ''): Key prefix 'consul-' is reserved for internal use"}},
		{"not reserved", map[string]string{"consul-x": ""}, "", nil},
		{"letters, in order", map[string]string{"b.c": "", "a c": ""}, "", []string{
			"Couldn't load metadata pair ('a c', ''): Key contains invalid characters",
			"Couldn't load metadata pair ('b.c', ''): Key contains invalid characters",
		}},
	} {
		got := CheckMeta(tt.meta, tt.reserved)
		if !slices.EqualFunc(got, tt.want, func(m MetaMistake, want string) bool { return strings.HasSuffix(m.Text, want) }) {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}
