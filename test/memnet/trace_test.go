package memnet

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestTrace(t *testing.T) {
	run := func(lines io.Writer, pause time.Duration, text string) string {
		trace := NewTrace(lines)
		synctest.Test(t, func(t *testing.T) {
			n := New(1)
			n.SetTrace(trace)
			a, _ := dialed(t, n)
			write(t, a, text)
			time.Sleep(pause)
			lost, err := n.Host(ipB).DialContext(t.Context(), "udp", "10.1.0.9:53")
			if err != nil {
				t.Fatal(err)
			}
			write(t, lost, "")
		})
		return trace.String()
	}
	var lines strings.Builder
	first := run(&lines, time.Second, "abc")
	want := "01-01T00:00:00.000000000 tcp 10.1.0.1:32768 10.1.0.2:32768 3 ba7816bf8f01cfea\n" +
		"01-01T00:00:01.000000000 udp 10.1.0.2:32769 10.1.0.9:53 0 e3b0c44298fc1c14\n"
	if lines.String() != want || !strings.HasPrefix(first, "2 writes") {
		t.Errorf("the trace has %s:\n%swant:\n%s", first, &lines, want)
	}
	if again := run(io.Discard, time.Second, "abc"); again != first {
		t.Errorf("the same writes gave %s and %s", first, again)
	}
	if run(io.Discard, time.Second+1, "abc") == first || run(io.Discard, time.Second, "abd") == first {
		t.Error("another time or other data gave the same hash")
	}
}
