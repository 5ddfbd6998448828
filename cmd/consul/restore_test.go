package main

import (
	"os"
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

// TestAgentRefusesRestore checks that a wrong -restore ends the agent before it writes anything.
func TestAgentRefusesRestore(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("bad.snap", []byte("rubbish"), 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"-restore=bad.snap":                              "requires 'server = true'",
		"-restore=bad.snap -server -bootstrap":           "bad.snap cannot be used",
		"-restore=none.snap -server -bootstrap-expect=3": "no such file",
	} {
		code, _, errs := commandtest.Run(t, commands(), strings.Fields("agent -bind=127.0.0.1 -data-dir=data "+args)...)
		if _, err := os.Stat("data"); code != 1 || err == nil || !strings.Contains(errs, want) {
			t.Errorf("%s: exit %d, %q; data directory: %v", args, code, errs, err)
		}
	}
}
