package main

import (
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

// TestCommandsNameSeparateClusters checks that the commands which list servers warn of a
// second cluster, unless its servers are dead.
func TestCommandsNameSeparateClusters(t *testing.T) {
	for status, warns := range map[string]bool{"1": true, "4": false} {
		commandtest.Answering(t, map[string]string{
			"/v1/agent/members": `[{"Name":"c","Status":1,"Tags":{"cluster":"x"}}, {"Name":"a","Status":1,"Tags":{"cluster":"x"}},
				{"Name":"client","Status":1}, {"Name":"b","Status":` + status + `,"Tags":{"cluster":"y"}}]`,
			"/v1/operator/raft/configuration": `{}`, "/v1/operator/autopilot/state": `{}`,
		})
		for _, line := range []string{"members", "operator raft list-peers", "operator autopilot state"} {
			code, _, errs := commandtest.Run(t, commands(), strings.Fields(line)...)
			if code != 0 || strings.Contains(errs, "2 separate clusters: {a, c} and {b}") != warns {
				t.Errorf("%s with b in status %s: exit %d, %q", line, status, code, errs)
			}
		}
	}
}
