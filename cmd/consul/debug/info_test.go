package debug

import (
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestInfo(t *testing.T) {
	commandtest.Answering(t, map[string]string{"/v1/agent/self": `{"Stats":{"raft":{"state":"Leader","num_peers":"0"},"agent":{"checks":"1"}}}`})
	code, out, _ := commandtest.Run(t, Commands(), "info")
	if want := "agent:\n\tchecks = 1\nraft:\n\tnum_peers = 0\n\tstate = Leader\n"; code != 0 || out != want {
		t.Errorf("exit %d, %q, want %q", code, out, want)
	}
}
