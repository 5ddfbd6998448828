package situation

import (
	"strings"
	"testing"
)

func TestEachDeadServerGetsItsCommand(t *testing.T) {
	for enrolled, want := range map[bool]string{
		false: "run: consul force-leave a && consul force-leave 'b c'",
		true:  "run: consul revoke -datacenter=dc2 a && consul revoke -datacenter=dc2 'b c'",
	} {
		if got := (Servers{Voters: 5, Dead: []string{"a", "b c"}}).Conditions(enrolled, "dc2")[0].Next(); !strings.HasSuffix(got, want) {
			t.Errorf("the remedy is %q, want it to end in %q", got, want)
		}
	}
}

func TestOnlyServerIsUnhealthy(t *testing.T) {
	const want = "unhealthy: a; the datacenter still has a leader, but no healthy majority"
	if got := (Servers{Voters: 1, Dead: []string{"a"}}).Conditions(false, "")[0].Text; got != want {
		t.Errorf("the text is %q, want %q", got, want)
	}
}
