package clustercopy

import (
	"slices"
	"testing"
)

func TestEmptyFieldsOfPoliciesDiffer(t *testing.T) {
	for kind, want := range map[string][]string{"traffic-policy": {"Failover", "Sticky"}, "service-defaults": nil} {
		off, unset := object{"Kind": kind, "Sticky": false, "Failover": []any{}}, object{"Kind": kind}
		if got := off.differing(unset); !slices.Equal(got, want) || len(off.differing(off)) > 0 {
			t.Errorf("%s: %v differ, want %v", kind, got, want)
		}
	}
}
