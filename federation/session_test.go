package federation_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"consul.internal/federation"
	"consul.internal/model/capability"
	"consul.internal/rpc/push"
	"consul.internal/rpc/remote"
	"consul.internal/test/stubs"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// TestUnansweredSession has a server that closes each connection for push.
func TestUnansweredSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close(t)
		at := func(level capability.Level) *federation.Router {
			c.client.SetServers([]federation.Server{{ID: "id-0", Name: "s0", Addr: addr(0) + ":8300", Datacenter: "dc1", Level: level}})
			return c.client
		}
		for _, level := range []capability.Level{0, 2, 3, 4} {
			if _, err := at(level).Session(t.Context(), "dc1"); !errors.Is(err, push.ErrUnanswered) {
				t.Errorf("a server of level %d: %v, want the error of push", level, err)
			}
		}
		_, err := at(capability.First).Session(t.Context(), "dc1")
		if !remote.Lost(err) || !strings.Contains(err.Error(), upgradeAdvice) {
			t.Errorf("a server of release 0.1.0: %v, want the advice to upgrade", err)
		}
	})
}

const upgradeAdvice = "upgrade it to 0.2.0 or 0.3.0 first"

func TestUnsupportedServerIsLoggedOnce(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	r, err := federation.New(federation.Config{Datacenter: "dc1"}, stubs.Router(federation.Deps{Logger: zap.New(core)}))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for _, level := range []capability.Level{0, capability.First, capability.First, capability.Mesh, capability.Latest} {
		r.SetServers([]federation.Server{{ID: "id-0", Name: "s0", Datacenter: "dc1", Level: level}})
	}
	lines := logs.FilterField(zap.String("server", "s0")).All()
	if len(lines) != 1 || !strings.Contains(fmt.Sprint(lines[0].ContextMap()), upgradeAdvice) {
		t.Errorf("the log has %v, want one line with the advice to upgrade", lines)
	}
}
