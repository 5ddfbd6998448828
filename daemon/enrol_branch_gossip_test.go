package daemon_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/gossip"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// wanIsWhole returns an error unless all running servers list each other as alive.
func (f *fleet) wanIsWhole() error {
	for _, at := range f.running(true) {
		for _, other := range f.running(true) {
			name := other.d.WAN().Local().Name
			if m, _ := at.d.WAN().Member(name); m.Status != gossip.StatusAlive {
				return fmt.Errorf("the status of %s at %s is %s", name, at.key, m.Status)
			}
		}
	}
	return nil
}

// wantWholeWAN waits until wanIsWhole, and checks that this lasts longer than any suspicion.
func (f *fleet) wantWholeWAN(when string) {
	f.t.Helper()
	f.eventually(when, f.wanIsWhole)
	for range 70 {
		time.Sleep(time.Second)
		if err := f.wanIsWhole(); err != nil {
			f.t.Fatalf("%s, a member failed again: %v", when, err)
		}
	}
}

func TestBranchGossip(t *testing.T) {
	withFleet(t, func(f *fleet) {
		f.enrol("ams1", trust.NewDatacenter, "ams")
		for _, site := range []string{"shop", "kiosk"} {
			code, n := f.invite("fra1", rpc.InviteRequest{Role: trust.NewBranch, Site: site}), f.add(spec{key: site + "1"})
			e, err := f.apply(n.ip, n.key, code)
			mustSucceed(f.t, err)
			f.install(n, e)
		}
		f.wantWholeWAN("after the enrolment")
	})
}
