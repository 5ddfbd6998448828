package doctor

import (
	"context"
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/configs"
	"consul.internal/model/condition"
)

func TestReadOnlyData(t *testing.T) {
	w := newWard(t)
	w.m.access = func(string, uint32) error { return syscall.EROFS }
	_, found := w.run()
	wantFinding(t, found, "data", Fault, "is read-only, so the agent can save nothing")
}

func TestResolverOnIsAdvisedOnlyWhereItWorks(t *testing.T) {
	for refusal, want := range map[error]string{
		nil: "sudo consul resolver on", errors.New("unbound has port 53"): "steps\nThis must be done by hand, because unbound has port 53",
	} {
		p := &checker{Settings: new(configs.Settings), machine: machine{root: t.TempDir(), refusal: func(context.Context) error { return refusal }}}
		p.Paths.DataDir = packageData
		if got := p.orSwitch(t.Context(), "steps").Next(); got != want {
			t.Errorf("with the refusal %v, the remedy is %q, want %q", refusal, got, want)
		}
	}
}

func TestRefusedConnectionIsNoFirewall(t *testing.T) {
	for err, want := range map[error]condition.Problem{
		syscall.ECONNREFUSED: condition.RemoteServerStopped, os.ErrDeadlineExceeded: condition.RemotePortBlocked,
	} {
		p := &checker{Settings: new(configs.Settings), machine: machine{dial: func(context.Context, string) error { return err }}}
		if p.dialServer(t.Context(), &api.AgentMember{Name: "x.ams", Addr: "192.0.2.1", Port: 8302}); !p.found.Has(want) || len(p.found) != 1 {
			t.Errorf("after %v, doctor finds %v, want only %s", err, p.found, want.Code)
		}
	}
}
