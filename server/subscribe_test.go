package server_test

import (
	"strings"
	"testing"

	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/test/servertest"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// TestSubscriptionByStreamIsRefused checks that an agent of release 0.1.0 or 0.2.0 gets the advice to upgrade, and that the server
// logs it once.
func TestSubscriptionByStreamIsRefused(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	conn := dialAsClient(t, servertest.OpenWith(t, func(d *server.Deps) { d.Log = zap.New(core) }))
	for range 2 {
		stream, err := rpc.OpenStream(t.Context(), conn, rpc.ViewSubscribe)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Recv(); err == nil || !strings.Contains(err.Error(), "through the intermediate releases") {
			t.Errorf("Recv returned %v, want the advice to upgrade", err)
		}
		stream.Close()
	}
	lines := logs.FilterMessageSnippet("an agent runs an unsupported release").All()
	if len(lines) != 1 || lines[0].ContextMap()["from"] != "127.0.0.1" {
		t.Errorf("the log has %v, want one line with the agent's address", lines)
	}
}
