package server_test

import (
	"testing"
	"time"

	"consul.internal/rpc"
	"consul.internal/rpc/push"
	"consul.internal/server"
	"consul.internal/test/servertest"
)

func TestDirectPingIsNotPassedOn(t *testing.T) {
	s := servertest.OpenWith(t, func(d *server.Deps) {
		d.Ping = func(_, _ string) (push.Heard, bool) { return push.Heard{At: time.Now()}, true }
	})
	nodes := []rpc.PingNode{{Name: "other", ID: "another ID"}, {Name: "self", ID: s.Store.LeaderID()}}
	if out := servertest.Do(t, s, rpc.PoolPing, &rpc.PingRequest{Nodes: nodes}); len(out.Answers) != 2 {
		t.Errorf("the leader's ping gets %+v, want both answers", out.Answers)
	}
	if out := servertest.Do(t, s, rpc.PoolPing, &rpc.PingRequest{Nodes: nodes, Direct: true}); len(out.Answers) != 1 || out.Answers[0].Node != 1 {
		t.Errorf("a direct ping gets %+v, want only the server's own answer", out.Answers)
	}
}
