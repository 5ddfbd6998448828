package zonecopy_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"consul.internal/model/dnszone"
	"consul.internal/server/zonecopy"
	"consul.internal/test/memnet"
	"consul.internal/test/zones"
)

const apex = "corp.example."

func key() *dnszone.TSIGKey {
	return &dnszone.TSIGKey{Name: "xfer.", Algorithm: "hmac-sha384", Secret: "c2VjcmV0IHNlY3JldCBzZWNyZXQ="}
}

// lab is a leader with its zones in memory.
type lab struct {
	*zonecopy.Copier
	t    *testing.T
	net  *memnet.Net
	logs *observer.ObservedLogs
	stop func()

	mu     sync.Mutex
	zones  map[string]*dnszone.Zone
	writes int
}

func withLab(t *testing.T, test func(l *lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := &lab{t: t, net: memnet.New(1), zones: map[string]*dnszone.Zone{}, stop: func() {}}
		t.Cleanup(l.net.Close)
		defer func() { l.stop() }()
		test(l)
	})
}

// primary starts a primary at 10.0.0.N.
func (l *lab) primary(n int, zone string, serial uint32, lines ...string) *zones.Primary {
	ip := fmt.Sprint("10.0.0.", n)
	listener, err := l.net.Host(ip).Listen(l.t.Context(), ip+":53")
	if err != nil {
		l.t.Fatal(err)
	}
	p := zones.NewPrimary(l.t, zone, key(), serial, lines...)
	p.Serve(listener)
	return p
}

// create adds a zone, and lets a new leader check all zones.
func (l *lab) create(zone string, primaries ...string) {
	l.stop()
	l.zones[zone] = zones.New(l.t, zone, dnszone.Settings{Source: dnszone.Source{Primaries: primaries, Key: "xfer"}})
	l.elect()
}

func (l *lab) elect() {
	l.stop()
	core, logs := observer.New(zap.WarnLevel)
	l.logs, l.Copier = logs, zonecopy.New(zonecopy.Deps{
		Zone: l.zone, Key: func(string) *dnszone.TSIGKey { return key() }, Write: l.write, Dial: l.net.Host("10.0.1.1").Dial,
		Domain: "consul.", Log: zap.New(core),
	})
	ctx, cancel := context.WithCancel(l.t.Context())
	all := slices.Collect(maps.Values(l.zones))
	var wg sync.WaitGroup
	wg.Go(func() { l.Run(ctx, func() ([]*dnszone.Zone, func()) { return all, func() { <-ctx.Done() } }) })
	l.stop = func() {
		cancel()
		wg.Wait()
	}
	time.Sleep(2 * time.Second)
}

func (l *lab) zone(name string) *dnszone.Zone {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.zones[name]
}

func (l *lab) write(_ context.Context, name string, change zonecopy.Change) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, _, err := change(l.zones[name], dnszone.Stamp{Now: time.Now()})
	if err == nil {
		l.writes++
		l.zones[name], err = l.zones[name].Apply(p)
	}
	return err
}

func (l *lab) notify() {
	l.Notify(apex)
	time.Sleep(40 * time.Second)
}

// want checks the state, the serial and the number of records, and that the error has a text.
func (l *lab) want(state dnszone.CopyState, serial uint32, records int, text string) {
	l.t.Helper()
	z := l.zone(apex)
	if z.Copy.State(time.Now()) != state || z.Serial != serial || z.Records() != records || !strings.Contains(z.Copy.Error, text) {
		l.t.Fatalf("want %s, serial %d, %d records and %q; got %d, %d and %+v", state, serial, records, text, z.Serial, z.Records(), z.Copy)
	}
}

func (l *lab) wantAsked(p *zones.Primary, want string) {
	l.t.Helper()
	if got := strings.Join(p.Asked(), " "); got != want {
		l.t.Errorf("the primary was asked for %q, want %q", got, want)
	}
}

func hosts(n int) (lines []string) {
	for i := range n {
		lines = append(lines, fmt.Sprintf("h%d A 10.1.%d.%d", i, i>>8&255, i&255))
	}
	return lines
}

func TestFollows(t *testing.T) {
	withLab(t, func(l *lab) {
		p := l.primary(1, apex, 1<<32-1, hosts(250)...)
		l.create(apex, "10.0.0.1")
		l.want(dnszone.CopyOK, 1<<32-1, 250, "")
		l.wantAsked(p, "SOA AXFR")

		p.Set(0, hosts(260)[5:]...) // the serial wraps around
		l.notify()
		l.want(dnszone.CopyOK, 0, 255, "")
		l.wantAsked(p, "SOA IXFR")

		p.Set(7, hosts(240)...)
		time.Sleep(9 * time.Minute)
		l.want(dnszone.CopyOK, 0, 255, "")
		time.Sleep(time.Minute)
		l.want(dnszone.CopyOK, 7, 240, "")
		if got := l.Counts(); got[zonecopy.Full] != 1 || got[zonecopy.Incremental] != 2 {
			l.t.Errorf("the counts are %v", got)
		}

		p.Asked()
		for range 1000 {
			l.Notify(apex)
			time.Sleep(10 * time.Millisecond)
		}
		if n := len(p.Asked()); n < 9 || n > 11 {
			l.t.Errorf("1,000 NOTIFY messages in 10 s have caused %d checks", n)
		}
	})
}

func TestFallsBackToAXFR(t *testing.T) {
	for name, alter := range map[string]func(q, r *dns.Msg){
		"no IXFR":        func(q, r *dns.Msg) { r.Rcode, r.Answer = dns.RcodeNotImplemented, nil },
		"other base":     func(_, r *dns.Msg) { r.Answer[2].Header().Name = "never." + apex },
		"serials differ": func(_, r *dns.Msg) { r.Answer[3].(*dns.SOA).Serial = 9 },
	} {
		t.Run(name, func(t *testing.T) {
			withLab(t, func(l *lab) {
				p := l.primary(1, apex, 1, hosts(3)...)
				l.create(apex, "10.0.0.1")
				p.Alter(func(q *dns.Msg, replies []*dns.Msg) []*dns.Msg {
					if q.Question[0].Qtype == dns.TypeIXFR {
						alter(q, replies[0])
					}
					return replies
				})
				p.Set(2, hosts(2)...)
				l.notify()
				l.want(dnszone.CopyOK, 2, 2, "")
				l.wantAsked(p, "SOA AXFR SOA IXFR AXFR")
			})
		})
	}
}

// TestBadSource checks that each fault keeps the last good data, has a clear error, and is logged and written once.
func TestBadSource(t *testing.T) {
	type replies = []*dns.Msg
	unsigned := func(r *dns.Msg) { r.Extra = nil }
	for _, c := range []struct {
		name, want string
		alter      func(replies) replies
	}{
		{"refusal", "answers REFUSED: check that it has the zone", func(r replies) replies { r[0].Rcode = dns.RcodeRefused; return r[:1] }},
		{"key", "rejected TSIG key xfer with BADKEY", func(r replies) replies {
			r[0].Rcode, r[0].IsTsig().Error = dns.RcodeNotAuth, dns.RcodeBadKey
			return r[:1]
		}},
		{"first unsigned", "not signed with TSIG key xfer", func(r replies) replies { unsigned(r[0]); return r }},
		{"last unsigned", "not signed with TSIG key xfer", func(r replies) replies { unsigned(r[len(r)-1]); return r }},
		{"inserted", "signature of its reply is invalid", func(r replies) replies { unsigned(r[1]); return r }},
		{"clock", "compare its clock", func(r replies) replies { r[1].IsTsig().TimeSigned -= 301; return r }},
		{"silence", "silent for 30s", func(r replies) replies { return r[:1] }},
		{"other ID", "malformed message", func(r replies) replies { r[0].Id++; r[0].IsTsig().OrigId++; return r }},
		{"no SOA", "does not begin with the zone's SOA record", func(r replies) replies { r[0].Answer = r[0].Answer[9:]; return r }},
		{"endless", "more than the limits of 100000 records", func(r replies) replies {
			all := r[:1]
			for range 1100 {
				all = append(all, r[1].Copy())
			}
			return all
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			withLab(t, func(l *lab) {
				p := l.primary(1, apex, 1, hosts(3)...)
				l.create(apex, "10.0.0.1")
				p.Alter(func(q *dns.Msg, r replies) replies {
					if q.Question[0].Qtype == dns.TypeSOA {
						return r
					}
					return c.alter(r)
				})
				p.Set(2, hosts(250)...)
				l.Notify(apex)
				time.Sleep(map[bool]time.Duration{true: 3 * time.Second, false: 5 * time.Minute}[c.name == "endless"])
				l.want(dnszone.CopyFailing, 1, 3, c.want)
				if l.logs.Len() != 1 || l.writes != 2 {
					l.t.Errorf("%d writes, and the log has %v", l.writes, l.logs.All())
				}
				p.Alter(nil)
				time.Sleep(3 * time.Minute)
				l.want(dnszone.CopyOK, 2, 250, "")
			})
		})
	}
}

func TestExpiry(t *testing.T) {
	withLab(t, func(l *lab) {
		l.primary(1, apex, 1, hosts(3)...)
		l.create(apex, "10.0.0.1")
		for range 72 {
			time.Sleep(time.Hour)
			l.want(dnszone.CopyOK, 1, 3, "")
		}
		if checks := l.Counts()[zonecopy.Unchanged]; checks < 400 || l.writes > 13 {
			l.t.Errorf("%d checks have caused %d writes", checks, l.writes)
		}
		time.Sleep(3 * time.Hour)
		l.net.Cut("10.0.0.1", "10.0.1.1")
		time.Sleep(time.Hour)
		l.elect() // the new leader must not begin the day anew
		time.Sleep(22*time.Hour + 45*time.Minute)
		l.want(dnszone.CopyFailing, 1, 3, "primary 10.0.0.1:53: it has not answered within 3s")
		time.Sleep(20 * time.Minute)
		l.want(dnszone.CopyExpired, 1, 3, "")
		l.net.Heal("10.0.0.1", "10.0.1.1")
		time.Sleep(2 * time.Minute)
		l.want(dnszone.CopyOK, 1, 3, "")
	})
}

func TestHeld(t *testing.T) {
	withLab(t, func(l *lab) {
		p := l.primary(1, apex, 10, hosts(150)...)
		l.create(apex, "10.0.0.1")
		p.Set(11, hosts(100)...)
		l.notify()
		l.want(dnszone.CopyOK, 11, 100, "") // exactly a third

		p.Set(12, hosts(66)...)
		l.notify()
		shown := l.zone(apex).Copy.Held.ID
		l.want(dnszone.CopyHeld, 11, 100, `would delete 34 of 100 records with the serial 12; correct the source, or take its version with `+
			`"consul dns zone accept corp.example `+shown+`"`)
		p.Set(13)
		l.notify()
		if err := l.Accept(l.t.Context(), apex, shown); err == nil || !strings.Contains(err.Error(), "would delete 100 of 100") {
			l.t.Fatalf("accepting the former transfer: %v", err)
		}
		p.Set(14, hosts(101)...)
		l.notify()
		l.want(dnszone.CopyOK, 14, 101, "")

		p.Set(15, hosts(50)...)
		l.notify()
		shown = l.zone(apex).Copy.Held.ID
		l.elect()
		p.Set(16, hosts(1)...) // the leader does not know it yet
		l.net.Cut("10.0.0.1", "10.0.1.1")
		if err := l.Accept(l.t.Context(), apex, shown); err != nil {
			l.t.Fatal(err)
		}
		l.want(dnszone.CopyOK, 15, 50, "")
		l.net.Heal("10.0.0.1", "10.0.1.1")
		l.notify()
		l.want(dnszone.CopyOK, 16, 1, "") // a small zone is not guarded

		p.Set(3, hosts(2)...)
		l.notify()
		l.want(dnszone.CopyHeld, 16, 1, "has the serial 3, which is lower than the copy's 16")
		if err := l.Accept(l.t.Context(), apex, l.zone(apex).Copy.Held.ID); err != nil {
			l.t.Fatal(err)
		}
		l.want(dnszone.CopyOK, 3, 2, "")
	})
}

func TestSeveralPrimaries(t *testing.T) {
	withLab(t, func(l *lab) {
		second, third := l.primary(2, apex, 5, hosts(5)...), l.primary(3, apex, 4, hosts(4)...)
		l.create(apex, "10.0.0.1", "10.0.0.2", "10.0.0.3")
		l.notify()
		l.want(dnszone.CopyOK, 5, 5, "") // neither a dead primary nor one that lags is a fault
		third.Set(5, "other A 10.0.0.9")
		third.Set(6, hosts(6)...)
		second.Asked()
		third.Asked()
		l.notify()
		l.want(dnszone.CopyOK, 6, 6, "")
		l.wantAsked(second, "SOA")
		l.wantAsked(third, "SOA AXFR") // its version 5 may differ from the copy
	})
}

func TestSlowSourceDisturbsNoOther(t *testing.T) {
	withLab(t, func(l *lab) {
		for i := range 20 {
			zone := fmt.Sprintf("slow%d.example.", i)
			l.primary(10+i, zone, 1, hosts(150)...).Alter(func(_ *dns.Msg, r []*dns.Msg) []*dns.Msg { return r[:1] })
			l.zones[zone] = zones.New(l.t, zone, dnszone.Settings{Source: dnszone.Source{Primaries: []string{fmt.Sprint("10.0.0.", 10+i)}}})
		}
		l.primary(1, apex, 1, hosts(3)...)
		l.create(apex, "10.0.0.1")
		l.want(dnszone.CopyOK, 1, 3, "")
	})
}

func TestLeavesOut(t *testing.T) {
	withLab(t, func(l *lab) {
		good := []string{
			"www A 10.0.0.1", `@ TYPE65281 \# 4 00000000`, "_ldap._tcp.dc._msdcs SRV 0 100 389 dc1", "old DNAME new.example.",
			`@ CAA 0 issue "a\\b"`, "loop CNAME loop", `sp\032ace A 10.0.0.2`,
		}
		signed := []string{
			"@ DNSKEY 257 3 13 AAAA", "www NSEC z A", "@ NSEC3PARAM 1 0 0 -", `@ TYPE65534 \# 5 0d00000001`,
			"www RRSIG A 13 3 60 20300101000000 20200101000000 1 corp.example. AAAA",
		}
		bad := []string{"www CNAME web", "a.old A 10.0.0.3", "outside.example. A 10.0.0.4", `alias TYPE65401 \# 1 00`, "www SSHFP 1 1 00"}
		p := l.primary(1, apex, 1, slices.Concat(good, signed, bad)...)
		p.Alter(func(q *dns.Msg, r []*dns.Msg) []*dns.Msg {
			if short := (&dns.RFC3597{Hdr: dns.RR_Header{Name: "short." + apex, Rrtype: dns.TypeA, Class: 1}, Rdata: "0a00"}); len(r[0].Answer) > 1 {
				r[0].Answer = slices.Insert(r[0].Answer, 1, dns.RR(short))
			}
			return r
		})
		l.create(apex, "10.0.0.1")
		l.want(dnszone.CopyOK, 1, len(good), "")
		remarks := strings.Join(l.zone(apex).Copy.Remarks(), "\n")
		for _, want := range []string{
			"signatures and keys are dropped", "www.corp.example CNAME: ", "a.old.corp.example A: ", "outside.example A: ",
			"alias.corp.example ALIAS: ", "www.corp.example SSHFP: ", "short.corp.example A: the data is malformed",
		} {
			if !strings.Contains(remarks, want) {
				l.t.Errorf("the remarks lack %q:\n%s", want, remarks)
			}
		}
		p.Alter(nil)
		p.Set(2, "www CNAME web") // it was left out, and an IXFR would not bring it
		l.notify()
		if z := l.zone(apex); z.Get(dnszone.Key{Name: "www." + apex, Type: dnszone.CNAME}) == nil || z.Copy.Remarks() != nil {
			l.t.Errorf("the CNAME is missing, or remarks remain: %+v", z.Copy)
		}
	})
}

func TestCatchUpKeepsASlowTransfer(t *testing.T) {
	withLab(t, func(l *lab) {
		p := l.primary(1, apex, 1, "a A 10.0.0.1")
		l.create(apex, "10.0.0.1")
		p.Set(2, "a A 10.0.0.2")
		l.net.SetLink("10.0.0.1", "10.0.1.1", memnet.Rule{Delay: 600 * time.Millisecond})
		if l.CatchUp(l.t.Context(), apex, 3*time.Second) || !l.CatchUp(l.t.Context(), apex, 3*time.Second) {
			l.t.Error("the second try, and not the first, should see the end of the transfer")
		}
		l.want(dnszone.CopyOK, 2, 1, "")
	})
}
