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
		for _, level := range []capability.Level{0, capability.Latest} {
			if _, err := at(level).Session(t.Context(), "dc1"); !errors.Is(err, push.ErrUnanswered) {
				t.Errorf("a server of level %d: %v, want the error of push", level, err)
			}
		}
	})
}

const upgradeAdvice = "through the intermediate releases"

func TestUnsupportedServerIsLoggedOnce(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	r, err := federation.New(federation.Config{Datacenter: "dc1"}, stubs.Router(federation.Deps{Logger: zap.New(core)}))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for _, level := range []capability.Level{0, capability.Mesh, capability.Mesh, capability.First, capability.Latest} {
		r.SetServers([]federation.Server{{ID: "id-0", Name: "s0", Datacenter: "dc1", Level: level}})
	}
	lines := logs.FilterField(zap.String("server", "s0")).All()
	if len(lines) != 1 || !strings.Contains(fmt.Sprint(lines[0].ContextMap()), upgradeAdvice) {
		t.Errorf("the log has %v, want one line with the advice to upgrade", lines)
	}
}
