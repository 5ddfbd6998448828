package backend_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"consul.internal/internal/fault"
	"consul.internal/model/capability"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/test/servertest"
)

func TestRequireLevelOfAll(t *testing.T) {
	const old, next = capability.Oldest, capability.Oldest + 1
	for name, tt := range map[string]struct {
		level   capability.Level
		remote  backend.RemoteServer
		refused bool
	}{
		"alive":                 {next, backend.RemoteServer{Level: old}, true},
		"saved":                 {next, backend.RemoteServer{LastLevel: old, Failed: true}, true},
		"upgraded and down":     {next, backend.RemoteServer{LastLevel: next, Failed: true}, false},
		"saved without a level": {next, backend.RemoteServer{Failed: true}, true},
		"unknown, so supported": {old, backend.RemoteServer{Failed: true}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			tt.remote.Name, tt.remote.Datacenter = "s.dc2", "dc2"
			s := servertest.OpenWith(t, func(d *server.Deps) {
				d.RemoteServers = func() []backend.RemoteServer { return []backend.RemoteServer{tt.remote} }
			})
			err := s.RequireLevelOfAll(tt.level, "features")
			if refused := errors.Is(err, fault.Conflict) && strings.Contains(err.Error(), "s.dc2"); refused != tt.refused || refused != (err != nil) {
				t.Errorf("%s: RequireLevelOfAll = %v, want a refusal: %t", name, err, tt.refused)
			}
		})
	}
}
