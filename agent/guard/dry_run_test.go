package guard

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/metrics"
	"consul.internal/rpc"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestDryRunIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		r := NewDryRun(zap.New(core), metrics.New(metrics.Config{}))
		lines := func(what string, callers, want int) {
			for i := range 1000 {
				ctx := rpc.WithOrigin(t.Context(), rpc.Origin{Node: strconv.Itoa(i % callers), Request: strconv.Itoa(i)})
				r.Report(ctx, acl.AnonymousID, acl.Permission{Resource: acl.Key, Name: strconv.Itoa(i), Access: acl.Write})
			}
			if got := len(logs.TakeAll()); got != want || len(r.logged) > dryRunLines {
				t.Errorf("%s: %d lines, want %d; %d keys", what, got, want, len(r.logged))
			}
		}
		lines("one caller", 1, 1)
		lines("the same again", 1, 0)
		<-time.After(dryRunPeriod)
		lines("many callers", 1000, dryRunLines+1)
	})
}
