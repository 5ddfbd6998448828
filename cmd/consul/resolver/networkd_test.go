package resolver

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
)

func TestNetworkdIsReloadedOnlyIfItWantsTheLink(t *testing.T) {
	for state, want := range map[string]int{"unmanaged": 0, "configuring": 1} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t, files{resolvConf: stubLine, "/etc/systemd/network/eth0.network": "x"}, map[string]string{
				"networkctl list --no-legend consul-dns consul-dns-end": "3 consul-dns-end ether off unmanaged\n4 consul-dns ether off " + state + "\n",
			})
			if err := errors.Join(f.On(t.Context()), f.Off(t.Context())); err != nil {
				t.Fatal(err)
			}
			if got := len(slices.DeleteFunc(f.ran, func(line string) bool { return line != "networkctl reload" })); got != want {
				t.Errorf("On and Off reload networkd %d times if the link is %s, want %d", got, state, want)
			}
		})
	}
}
