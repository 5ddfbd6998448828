package server_test

import (
	"testing"
	"time"

	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/test/servertest"
	"consul.internal/view"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// TestSubscriptionByStream checks that the fallback of release 0.2.0 is served, and that the log has the advice for 0.1.0 once.
func TestSubscriptionByStream(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	conn := dialAsClient(t, servertest.OpenWith(t, func(d *server.Deps) {
		dir := view.NewDirectory()
		dir.SetReady()
		d.Log = zap.New(core)
		d.Feed = view.NewFeed(view.DefaultFeedConfig(), view.FeedDeps{
			Origin: func() (string, uint64) { return "c", 1 }, LeaderAge: func() time.Duration { return 0 },
		}, dir)
	}))
	for range 2 {
		stream, err := rpc.OpenStream(t.Context(), conn, rpc.ViewSubscribe)
		if err != nil {
			t.Fatal(err)
		}
		if e, err := stream.Recv(); err != nil || !e.Heartbeat {
			t.Errorf("got %+v, %v, want a heartbeat", e, err)
		}
		stream.Close()
	}
	lines := logs.FilterMessageSnippet("upgrade it to 0.2.0 or 0.3.0 first").All()
	if len(lines) != 1 || lines[0].ContextMap()["from"] != "127.0.0.1" {
		t.Errorf("the log has %v, want one line with the agent's address", lines)
	}
}
