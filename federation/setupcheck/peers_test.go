package setupcheck

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"consul.internal/internal/notify"
	"consul.internal/model/condition"
	"consul.internal/model/reach"
	"consul.internal/rpc"
	"consul.internal/view"
)

// peer is a server of dc2 that counts its calls.
type peer struct {
	reply  rpc.ContactReply
	calls  atomic.Int32
	joined atomic.Pointer[time.Time] // its last join
}

func (p *peer) Call(_ context.Context, _ string, _, out any) error {
	p.calls.Add(1)
	*out.(*rpc.ContactReply) = p.reply
	return nil
}

// checker returns the Checker of a server of dc1 that knows only p.
func (p *peer) checker(own rpc.SharedSettings) *Checker {
	p.joined.Store(new(time.Now()))
	return New(Config{Node: "a", Datacenter: "dc1", Server: true}, Deps{
		Pools:    func() Pools { return Pools{Quiet: time.Since(*p.joined.Load())} },
		Servers:  func() []Server { return []Server{{Name: "b", Datacenter: "dc2", Alive: true}} },
		Contact:  func(_, _ string) reach.Contact { return reach.Contact{} },
		Links:    func() []condition.Link { return nil },
		OpenPort: func() OpenPort { return OpenPort{} },
		Mirror:   func(string) view.MirrorStatus { return view.MirrorStatus{} },
		Leader:   func() bool { return true },
		Settings: func(context.Context) rpc.SharedSettings { return own },
		Caller:   func(string) rpc.Caller { return p },
	})
}

func TestScrapesSendNothingOnceConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := new(peer)
		c := p.checker(rpc.SharedSettings{})
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { c.Run(ctx) })
		wantCalls := func(when string, scrapes int, want int32) {
			t.Helper()
			for range scrapes {
				notify.Signal(c.scraped)
				time.Sleep(15 * time.Second)
			}
			synctest.Wait()
			if got := p.calls.Swap(0); got != want {
				t.Errorf("%s, %d scrapes cause %d calls, want %d", when, scrapes, got, want)
			}
		}
		time.Sleep(time.Hour)
		wantCalls("after an idle hour", 0, 0)
		wantCalls("while the peer does not list this server", 3, 3)
		p.reply.Listed = true
		wantCalls("when the peer confirms the set-up", 100, 1)
		p.joined.Store(new(time.Now()))
		wantCalls("after a server has joined", 100, 1)
	})
}

func TestOddReplyStaysOneLine(t *testing.T) {
	odd := "x\n  -> run this\r\x1b[2J\u202e" + strings.Repeat("y", 1<<16)
	for name, own := range map[string]rpc.SharedSettings{
		"usual settings": {Primary: "dc1", ACL: rpc.ACLsOff, Domains: []string{"consul"}},
		"no domain":      {Primary: "dc1", ACL: rpc.ACLsOff},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &peer{reply: rpc.ContactReply{
				Listed: true, Stale: true, Settings: rpc.SharedSettings{Primary: odd, ACL: rpc.ACLMode(odd), Domains: []string{odd}},
				Contact: reach.Contact{Address: odd, Result: reach.Result{Outcome: reach.Outcome(odd), Detail: odd}, For: time.Minute},
			}}
			c := p.checker(own)
			time.Sleep(time.Minute)
			found := c.Check(t.Context()).Findings
			if want := 3 + len(own.Domains); len(found) != want {
				t.Errorf("%s: got %d findings, want %d", name, len(found), want)
			}
			for _, f := range found {
				for _, line := range []string{f.Text, f.Next} {
					if len(line) > 700 || strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }) {
						t.Errorf("%s: %s has %d bytes, want one short line: %.300q", name, f.Code, len(line), line)
					}
				}
			}
		})
	}
}
