package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestLeaveSaysWhoHeardIt checks the command's output for each reply of an agent.
func TestLeaveSaysWhoHeardIt(t *testing.T) {
	for reply, want := range map[string]string{
		`{"Unheard":true}`:  "no server heard",
		`{"Unheard":false}`: "Graceful leave complete",
		``:                  "Graceful leave complete", // Consul
	} {
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(reply)) }))
		if code, out, errs := execute(t, "leave", "-http-addr="+agent.URL); code != 0 || !strings.Contains(out, want) {
			t.Errorf("%q: exit %d, %q, %q", reply, code, out, errs)
		}
		agent.Close()
	}
}
