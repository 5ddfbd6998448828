package members

import (
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestJoinAndForceLeave(t *testing.T) {
	seen := commandtest.Answering(t, map[string]string{
		"/v1/agent/join/10.0.0.1":      "",
		"/v1/agent/join/10.0.0.2:8302": "",
		"/v1/agent/force-leave/n1":     "",
	})
	const nobody = "Error joining address '10.9.9.9': Unexpected response code: 404 (nothing here)\n"
	for _, tt := range []commandtest.Case{
		{Args: []string{"join", "10.0.0.1"}, Out: "Successfully joined cluster by contacting 1 nodes.\n", Asked: "PUT /v1/agent/join/10.0.0.1 "},
		{
			Args: []string{"join", "-wan", "10.0.0.1", "10.0.0.2:8302"},
			Out:  "Successfully joined cluster by contacting 2 nodes.\n", Asked: "PUT /v1/agent/join/10.0.0.2:8302?wan=1 ",
		},
		{Args: []string{"join", "10.9.9.9", "10.0.0.1"}, Out: "Successfully joined cluster by contacting 1 nodes.\n", Errs: nobody},
		{Args: []string{"join", "10.9.9.9"}, Code: 1, Errs: nobody + "Failed to join any nodes.\n"},
		{
			Args: []string{"join"}, Code: 1,
			Errs: "At least one address to join must be specified.\nUsage: consul join [options] address ...\n", ErrsPrefix: true, NotAsked: true,
		},
		{Args: []string{"force-leave", "n1"}, Asked: "PUT /v1/agent/force-leave/n1 "},
		{Args: []string{"force-leave", "-prune", "-wan", "n1"}, Asked: "PUT /v1/agent/force-leave/n1?prune=1&wan=1 "},
		{Args: []string{"force-leave", "nobody"}, Code: 1, Errs: "Error force leaving: Unexpected response code: 404 (nothing here)\n"},
		{
			Args: []string{"force-leave"}, Code: 1,
			Errs: "A single node name must be specified to force leave.\nUsage: consul force-leave [options] name\n", ErrsPrefix: true, NotAsked: true,
		},
		{Args: []string{"force-leave", "a", "b"}, Code: 1, Errs: "A single node name must be specified", ErrsPrefix: true, NotAsked: true},
	} {
		tt.Check(t, Commands(), seen)
	}
}
