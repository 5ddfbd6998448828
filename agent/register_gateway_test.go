package agent

import (
	"errors"
	"testing"
	"testing/synctest"

	"consul.internal/internal/fault"
	"consul.internal/model/definition"
)

func TestInvalidGatewayIsRefusedButRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, def := persistent(t), &definition.Service{Kind: "mesh-gateway", Name: "gate"}
		l := open(t, newServers(), cfg)
		if err := l.RegisterService(t.Context(), def, RegisterOptions{}); !errors.Is(err, fault.Invalid) || len(l.Services()) != 0 {
			t.Errorf("a mesh gateway without a port: %v", err)
		}
		if err := l.register(t.Context(), planService(def), RegisterOptions{}); err != nil { // as an earlier release did
			t.Fatal(err)
		}
		l.close()
		if l = open(t, newServers(), cfg); len(l.Services()) != 1 {
			t.Errorf("services after a restart: %v", l.Services())
		}
	})
}
