package resolver

import (
	"strings"
	"testing"
	"testing/synctest"

	"consul.internal/cmd/consul/command"
)

func TestStatusCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain := files{resolvConf: "nameserver 10.0.0.53\n"}
		f := newFake(t, plain, nil)
		want := func(code int, text string, args ...string) {
			t.Helper()
			var out strings.Builder
			got := statusCommand(&command.App{Out: &out, Err: &out}, f.Machine).Run(args)
			if got != code || !strings.Contains(out.String(), text) {
				t.Errorf("resolver status %v: exit %d, %q; want %d and %q", args, got, out.String(), code, text)
			}
		}
		want(0, "is off")
		want(0, `"Findings": []`, "-format=json")
		if err := f.On(t.Context()); err != nil {
			t.Fatal(err)
		}
		want(0, "is on, and")
		f.put(plain)
		want(faultCode, "consul resolver on")
		want(faultCode, `"Fault": true`, "-format=json")
	})
}
