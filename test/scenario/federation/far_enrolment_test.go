package federation_test

import (
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/test/lab"
)

// TestEnrolmentAwaitsSlowDial has a path that delays the dial as two lost packets do on a far path.
func TestEnrolmentAwaitsSlowDial(t *testing.T) {
	t.Parallel()
	lab.WithFleet(t, func(f *lab.Fleet) {
		code, n := f.Invite("fra1", rpc.InviteRequest{Role: trust.NewBranch, Site: "shop"}), f.Add(lab.Spec{Key: "shop"})
		f.Path("fra", "shop", lab.Path{RoundTrip: 3700 * time.Millisecond})
		far := lab.Path{RoundTrip: lab.Far().RoundTrip}.Rule()
		defer time.AfterFunc(time.Second, func() { f.Net.SetLink(f.Nodes["fra1"].IP, n.IP, far) }).Stop()
		_, err := f.Apply(n.IP, "shop", code)
		f.Must(err)
	})
}
