package upgrade_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/internal/sleep"
	"consul.internal/test/harness"
)

// keepAsking asks an agent for names that it has answered, until stop is called. Each reply must have an address. Only an agent that
// restarts may stay silent, or say that it is still loading its state.
func keepAsking(t *testing.T, agent, addr string, restarts bool, names ...string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	asking.Go(func() {
		client := dns.Client{Timeout: 10 * time.Second}
		for again := true; again; again = sleep.For(ctx, 100*time.Millisecond) {
			for _, name := range names {
				r, _, err := client.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA).SetEdns0(dns.DefaultMsgSize, false), addr+":8600")
				if restarts && (err != nil || isNotReady(r)) {
					continue
				}
				if err != nil || len(r.Answer) == 0 {
					t.Errorf("%s at %s: got the error %v, want an address; the reply is %v", name, agent, err, r)
					return
				}
			}
		}
	})
	return func() {
		cancel()
		asking.Wait()
	}
}

func isNotReady(r *dns.Msg) bool {
	return r.Rcode == dns.RcodeServerFailure && slices.ContainsFunc(r.IsEdns0().Option, func(o dns.EDNS0) bool {
		e, ok := o.(*dns.EDNS0_EDE)
		return ok && e.InfoCode == dns.ExtendedErrorCodeNotReady
	})
}

// wantMistypedDenied waits until an agent answers NXDOMAIN for a datacenter that does not exist.
func wantMistypedDenied(t *testing.T, agent, addr string) {
	t.Helper()
	harness.Eventually(t, "a mistyped datacenter at "+agent, func(context.Context) error {
		r, err := dns.Exchange(new(dns.Msg).SetQuestion("consul.service.mistyped.consul.", dns.TypeA), addr+":8600")
		if err == nil && r.Rcode != dns.RcodeNameError {
			err = fmt.Errorf("got %s, want NXDOMAIN", dns.RcodeToString[r.Rcode])
		}
		return err
	})
}
