package configs

import (
	"slices"
	"strings"
	"testing"
)

func TestProblemsHaveNoHeadings(t *testing.T) {
	for text, want := range map[string][]string{
		`datacentre = "a"`:                      {"a.hcl:1:"},
		"datacentre = 1\nnode_nam = 1":          {"a.hcl:1:", "a.hcl:2:"},
		`log_level = "x"`:                       {"a.hcl:1:"},
		"datacenter = \"!\"\nlog_level = \"x\"": {"a.hcl:1:", "a.hcl:2:"},
	} {
		write(t, map[string]string{"a.hcl": text})
		_, _, err := Load([]string{"-data-dir=d", "-config-file=a.hcl"}, testHost())
		if err == nil {
			t.Fatalf("Load accepts %q, want an error", text)
		}
		if got := slices.Sorted(slices.Values(Problems(err))); !slices.EqualFunc(got, want, strings.HasPrefix) {
			t.Errorf("Problems(%q) = %q, want lines that begin with %q", err, got, want)
		}
	}
}
