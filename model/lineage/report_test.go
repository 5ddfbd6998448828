package lineage

import (
	"strings"
	"testing"

	"consul.internal/model/condition"
)

func TestSeverityOfTwoHistories(t *testing.T) {
	for _, tt := range []struct {
		ours, theirs bool // the history takes writes
		want         condition.Severity
	}{
		{false, false, condition.Down},
		{true, false, condition.Degraded},
		{false, true, condition.Degraded},
		{true, true, condition.Down},
	} {
		r := Report{Node: "a", Rivals: []string{"b"}, Ours: &Side{TakesWrites: tt.ours}, Theirs: &Side{TakesWrites: tt.theirs}}
		got, loses := r.Conditions()[0], tt.ours && tt.theirs
		if got.Severity != tt.want || strings.Contains(got.Text, "Writes are being lost") != loses {
			t.Errorf("%+v: severity %d and %q; want a report of lost writes: %t", tt, got.Severity, got.Text, loses)
		}
	}
}
