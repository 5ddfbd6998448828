package transfer

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/goleak"

	"consul.internal/dnsserver/authdns"
	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestContent tests that the zone has the names and records of DNS answers, and the targets of
// SRV records.
func TestContent(t *testing.T) {
	st := newState(t, allowed(), nil)
	web := instance("n1", "10.0.1.1", "web", "Web", catalog.Passing, "v1.2", "Primary", "tcp")
	web.Instance.Service.Meta = map[string]string{"svcb-alpn": "h2"}
	st.apply(
		node("n1", "10.0.1.1", map[string]string{"k": "v"}), node("n2", "2001:db8::2", nil), web,
		at(instance("n2", "2001:db8::2", "web", "Web", catalog.Warning), "10.9.9.9"),
		instance("n2", "2001:db8::2", "sick", "sick", catalog.Critical),
		at(instance("n1", "10.0.1.1", "db", "db", catalog.Passing), "db.example.com"),
	)
	got, serial := st.full(t)
	if serial != 4 {
		t.Errorf("serial %d, want 4", serial)
	}
	want := strings.Split(strings.TrimSpace(`
_primary._tcp.service.consul. never
_web._primary.service.consul. 7 IN SRV 1 1 8080 n1.node.dc1.consul.
_web._primary.service.dc1.consul. 7 IN SRV 1 1 8080 n1.node.dc1.consul.
_web._tcp.service.consul. 7 IN SRV 1 1 8080 0a090909.addr.dc1.consul.
_web._tcp.service.consul. 7 IN SRV 1 1 8080 n1.node.dc1.consul.
_web._tcp.service.dc1.consul. 7 IN SRV 1 1 8080 0a090909.addr.dc1.consul.
_web._tcp.service.dc1.consul. 7 IN SRV 1 1 8080 n1.node.dc1.consul.
0a090909.addr.dc1.consul. 5 IN A 10.9.9.9
consul. 5 IN NS srv1.node.dc1.consul.
db.service.consul. 7 IN CNAME db.example.com.
db.service.dc1.consul. 7 IN CNAME db.example.com.
n1.node.consul. 5 IN A 10.0.1.1
n1.node.consul. 5 IN TXT "k=v"
n2.node.dc1.consul. 5 IN AAAA 2001:db8::2
ns.consul. 5 IN A 10.0.0.1
primary.web.service.dc1.consul. 7 IN A 10.0.1.1
srv1.node.dc1.consul. 5 IN A 10.0.0.1
v1.2.web.service.consul. 7 IN A 10.0.1.1
v1.2.web.service.consul. 7 IN SRV 1 1 8080 n1.node.dc1.consul.
web.service.consul. 7 IN A 10.0.1.1
web.service.consul. 7 IN A 10.9.9.9
web.service.consul. 7 IN TXT "svcb-alpn=h2"
web.service.dc1.consul. 7 IN A 10.9.9.9`), "\n")[1:]
	have := got.sorted()
	for _, w := range want {
		if !slices.Contains(have, w) {
			t.Errorf("lacks %s", w)
		}
	}
	for _, h := range have {
		if strings.Contains(h, "sick") || (strings.Contains(h, "db.example.com") && strings.Contains(h, "SRV")) {
			t.Errorf("has %s", h)
		}
	}
	if !slices.ContainsFunc(have, func(h string) bool { return strings.HasPrefix(h, "web.service.consul. 7 IN HTTPS") }) {
		t.Error("lacks the HTTPS record")
	}
	if t.Failed() {
		t.Log(strings.Join(have, "\n"))
	}
	// Each record is also in the answer for its name.
	z := authdns.New(options(), view.NewLocal("dc1", st.dir), func(int, func(i, j int)) {})
	for _, h := range have {
		rr, err := dns.NewRR(h)
		if err != nil {
			t.Fatal(err)
		}
		r := z.Answer(t.Context(), z.Parse(rr.Header().Name), rr.Header().Rrtype)
		if !slices.ContainsFunc(r.Answer, func(a dns.RR) bool { return a.String() == rr.String() }) {
			t.Errorf("%s is not in the answer %v", h, r.Answer)
		}
	}
}

// TestIncremental tests that a secondary that uses IXFR has the same records as after AXFR, and
// gets no changes that do not affect it.
func TestIncremental(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			st := newState(t, allowed(), nil)
			r := rand.New(rand.NewPCG(seed, 7))
			st.apply(churn(r)...)
			held, serial := st.full(t)
			kinds := map[string]int{}
			for range 60 {
				for range r.IntN(4) {
					st.apply(churn(r)...)
				}
				rrs, err := st.fetch(t, ixfr(serial), nil)
				if err != nil {
					t.Fatal(err)
				}
				var kind string
				held, serial, kind = held.update(t, rrs)
				kinds[kind]++
				all, now := st.full(t)
				if now != serial || !slices.Equal(held.sorted(), all.sorted()) {
					t.Fatalf("serial %d and %d; held:\n%s\nall:\n%s", serial, now, strings.Join(held.sorted(), "\n"), strings.Join(all.sorted(), "\n"))
				}
			}
			if kinds["changes"] < 10 || kinds["none"] < 3 {
				t.Errorf("kinds of replies: %v", kinds)
			}
		})
	}
}

// TestIncrementalEnds tests that a secondary that is ahead gets only the SOA record, and that
// one that is older than the journal or than other options gets the whole zone.
func TestIncrementalEnds(t *testing.T) {
	st := newState(t, allowed(), func(s *Server) { s.limits.journalBytes = 3000 })
	_, _ = st.full(t) // wait for the updater
	filler := make([]changefeed.Change, 0, 40)
	for i := range 40 { // otherwise the changes would be larger than the zone
		filler = append(filler, node(fmt.Sprintf("filler%d", i), "10.3.0.1", nil))
	}
	st.apply(filler...)
	kind := func(serial uint32) string {
		t.Helper()
		rrs, err := st.fetch(t, ixfr(serial), nil)
		if err != nil {
			t.Fatal(err)
		}
		switch {
		case len(rrs) == 1:
			return "none"
		case rrs[1].Header().Rrtype == dns.TypeSOA:
			return "changes"
		}
		return "whole"
	}
	_, first := st.full(t)
	st.apply(node("a", "10.3.0.2", nil))
	_, second := st.full(t)
	if a, b, c := kind(first), kind(second), kind(second+10); a != "changes" || b != "none" || c != "none" {
		t.Errorf("from before, now and later: %s %s %s", a, b, c)
	}
	for i := range 60 {
		st.apply(node("a", fmt.Sprintf("10.3.1.%d", i), nil))
	}
	if a := kind(first); a != "whole" {
		t.Errorf("from before the ring: %s", a)
	}
	_, third := st.full(t)
	opt := options()
	opt.NodeTTL = time.Minute
	if err := st.s.Configure(allowed(), opt); err != nil {
		t.Fatal(err)
	}
	st.apply(node("a", "10.3.0.3", nil))
	if a := kind(third); a != "whole" {
		t.Errorf("from before another TTL: %s", a)
	}
	st.s.Apply(changefeed.Batch{Index: st.index, Reset: true})
	_, _ = st.full(t)
}

// TestOneSerial tests that a transfer does not have later changes.
func TestOneSerial(t *testing.T) {
	st := newState(t, allowed(), nil)
	var many []changefeed.Change
	for i := range 2000 {
		many = append(many, node(fmt.Sprintf("n%d", i), "10.5.0.1", nil))
	}
	st.apply(many...)
	before, serial := st.full(t)
	i := 0
	rrs, err := st.fetch(t, axfr(), func() {
		for range 50 {
			st.apply(node(fmt.Sprintf("n%d", i%2000), "10.6.0.1", nil))
			i += 7
		}
		_ = st.s.current(t.Context(), st.s.limits.catchUp)
	})
	if err != nil {
		t.Fatal(err)
	}
	got, at := total(t, rrs)
	if i < 5*50*7 || at != serial || !slices.Equal(got.sorted(), before.sorted()) {
		t.Errorf("%d changes: serial %d, want %d; %d records, want %d", i/7, at, serial, len(got), len(before))
	}
	if _, now := st.full(t); now <= serial {
		t.Error("the serial did not change")
	}
}

// TestDependents tests that records change with the services that they depend on.
func TestDependents(t *testing.T) {
	st := newState(t, allowed(), nil)
	st.apply(instance("n1", "10.0.1.1", "api", "api", catalog.Passing),
		changefeed.Change{Op: changefeed.ResolverSet, Resolver: &catalog.Resolver{Service: "web", Redirect: &catalog.Target{Service: "api"}}})
	first, serial := st.full(t)
	if !first["web.service.consul.\t7\tIN\tA\t10.0.1.1"] {
		t.Fatalf("the redirect is not followed: %v", first.sorted())
	}
	st.apply(instance("n1", "10.0.1.2", "api", "api", catalog.Passing))
	rrs, err := st.fetch(t, ixfr(serial), nil)
	if err != nil {
		t.Fatal(err)
	}
	next, _, _ := first.update(t, rrs)
	if !next["web.service.consul.\t7\tIN\tA\t10.0.1.2"] {
		t.Error(next.sorted())
	}
}

func TestPermissions(t *testing.T) {
	key := Key{Name: "second", Algorithm: "hmac-sha256", Secret: secret}
	sign := func(m *dns.Msg, name string, at time.Time) *dns.Msg {
		return m.SetTsig(name, dns.HmacSHA256, 300, at.Unix())
	}
	tests := []struct {
		name string
		cfg  Config
		ask  *dns.Msg
		want string // of the error; "" if the transfer succeeds
	}{
		{"in the list", allowed(), axfr(), ""},
		{"not in the list", Config{Allow: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}, axfr(), "REFUSED"},
		{"with the key", Config{Keys: []Key{key}}, sign(axfr(), "second.", time.Now()), ""},
		{"changes with the key", Config{Keys: []Key{key}}, sign(ixfr(1), "second.", time.Now()), ""},
		{"without the key", Config{Keys: []Key{key}}, axfr(), "REFUSED"},
		{"with another key", Config{Keys: []Key{key}}, sign(axfr(), "third.", time.Now()), "NOTAUTH BADKEY"},
		{"with another key, in the list", allowed(), sign(axfr(), "third.", time.Now()), "NOTAUTH BADKEY"},
		{"with another secret", Config{Keys: []Key{{"second", "hmac-sha256", "b3RoZXIgc2VjcmV0IG9mIDIyIGJ5dGVz"}}},
			sign(axfr(), "second.", time.Now()), "NOTAUTH BADSIG"},
		{"with another algorithm", Config{Keys: []Key{{"second", "hmac-sha512", secret}}}, sign(axfr(), "second.", time.Now()), "NOTAUTH BADKEY"},
		{"of another time", Config{Keys: []Key{key}}, sign(axfr(), "second.", time.Now().Add(-time.Hour)), "NOTAUTH BADTIME"},
		{"of another zone", allowed(), new(dns.Msg).SetAxfr("service.consul."), "NOTAUTH"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			st := newState(t, tt.cfg, nil)
			if got := st.outcome(t, tt.ask); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
			refused := tt.want != "" && tt.want != "NOTAUTH"
			if n := st.s.Counts().Refused; (n == 1) != refused {
				t.Errorf("%d refused", n)
			}
		})
	}
}

// outcome returns "" after a successful transfer, or the response code.
func (st *state) outcome(t *testing.T, m *dns.Msg) string {
	t.Helper()
	if m.IsTsig() == nil || strings.HasSuffix(m.IsTsig().Hdr.Name, "second.") {
		rrs, err := st.fetch(t, m.Copy(), nil)
		if err == nil && len(rrs) > 3 {
			return ""
		}
	}
	here, there := net.Pipe()
	defer func() { _ = here.Close() }()
	done := make(chan struct{})
	before := st.s.count.refused.Load()
	go func() {
		defer close(done)
		c := &dns.Conn{Conn: there}
		if wire, err := c.ReadMsgHeader(nil); err == nil {
			_ = st.s.Serve(t.Context(), there, wire, netip.MustParseAddr("192.0.2.7"))
		}
	}()
	c := &dns.Conn{Conn: here}
	wire, err := m.Pack()
	mac := ""
	if sig := m.IsTsig(); sig != nil {
		wire, mac, err = dns.TsigGenerate(m.Copy(), secret, "", false)
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Write(wire); err != nil {
		t.Fatal(err)
	}
	raw, err := c.ReadMsgHeader(nil)
	if err != nil {
		t.Fatal(err)
	}
	<-done
	if before > 0 { // fetch has been refused before
		st.s.count.refused.Store(before)
	}
	var r dns.Msg
	if err := r.Unpack(raw); err != nil {
		t.Fatal(err)
	}
	out := dns.RcodeToString[r.Rcode]
	if sig := r.IsTsig(); sig != nil {
		out += " " + dns.RcodeToString[int(sig.Error)]
		if signed := sig.MAC != ""; signed != (sig.Error == dns.RcodeBadTime) {
			t.Errorf("signed: %v with %s", signed, out)
		}
		checkError(t, &r, m.IsTsig(), mac)
	}
	return out
}

// checkError checks that a reply to an invalid signature has the times that the client needs to
// accept it (RFC 8945, section 5.2).
func checkError(t *testing.T, r *dns.Msg, asked *dns.TSIG, mac string) {
	t.Helper()
	got := r.IsTsig()
	if got.TimeSigned != asked.TimeSigned || got.Fudge != asked.Fudge {
		t.Errorf("%s: signed at %d, fudge %d; the query at %d, %d", dns.RcodeToString[int(got.Error)], got.TimeSigned, got.Fudge, asked.TimeSigned, asked.Fudge)
	}
	if got.Error != dns.RcodeBadTime {
		if got.OtherLen != 0 {
			t.Errorf("other data %q", got.OtherData)
		}
		return
	}
	now, err := strconv.ParseUint(got.OtherData, 16, 64)
	if err != nil || got.OtherLen != 6 || now < asked.TimeSigned+3600 { // the query is signed with a time an hour ago
		t.Errorf("the server's time is %q, the query was signed at %d: %v", got.OtherData, asked.TimeSigned, err)
	}
	// The library cannot verify replies with NOTAUTH.
	if _, again, err := dns.TsigGenerate(r.Copy(), secret, mac, false); err != nil || again != got.MAC {
		t.Errorf("the signature is %s, want %s: %v", got.MAC, again, err)
	}
}

// TestServeUDP tests that a secondary gets the current serial over UDP.
func TestServeUDP(t *testing.T) {
	st := newState(t, allowed(), nil)
	inside, outside := netip.MustParseAddr("192.0.2.9"), netip.MustParseAddr("198.51.100.1")
	r := st.s.ServeUDP(t.Context(), ixfr(1), nil, inside)
	if len(r.Answer) != 1 || r.Answer[0].(*dns.SOA).Serial != 2 || r.Rcode != 0 {
		t.Error(r)
	}
	if r := st.s.ServeUDP(t.Context(), axfr(), nil, inside); r.Rcode != dns.RcodeNotImplemented {
		t.Error(r)
	}
	if r := st.s.ServeUDP(t.Context(), ixfr(1), nil, outside); r.Rcode != dns.RcodeRefused || len(r.Answer) != 0 {
		t.Error(r)
	}
}

// TestBounds tests that a transfer without progress is aborted, and that others wait for a
// limited time.
func TestBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := newState(t, allowed(), func(s *Server) { s.limits.transfers = 1 })
		here, there := net.Pipe()
		ended := make(chan time.Duration)
		began := time.Now()
		go func() {
			err := st.s.Serve(context.Background(), there, packed(t, axfr()), netip.MustParseAddr("192.0.2.7"))
			if err == nil {
				t.Error("a transfer without a reader succeeded")
			}
			ended <- time.Since(began)
		}()
		synctest.Wait()
		if got := st.outcome(t, axfr()); got != "SERVFAIL" {
			t.Errorf("the second: %q", got)
		}
		if took := <-ended; took != st.s.limits.message {
			t.Errorf("aborted after %v", took)
		}
		_ = here.Close()
		if c := st.s.Counts(); c.Broken != 1 || c.Full != 0 {
			t.Errorf("Counts() = %+v, want 1 broken transfer and no full one", c)
		}
		if _, err := st.fetch(t, axfr(), nil); err != nil {
			t.Error(err)
		}
	})
}

func packed(t *testing.T, m *dns.Msg) []byte {
	t.Helper()
	wire, err := m.Pack()
	if err != nil {
		t.Fatal(err)
	}
	return wire
}

// TestOverflow tests that the zone is rebuilt if changes arrive faster than the updater
// applies them.
func TestOverflow(t *testing.T) {
	st := newState(t, allowed(), func(s *Server) { s.limits.pending = 10 })
	for i := range 500 {
		st.apply(node(fmt.Sprintf("n%d", i%50), fmt.Sprintf("10.7.%d.1", i%200), nil))
	}
	got, serial := st.full(t)
	fresh := newState(t, allowed(), nil)
	fresh.apply(st.total()...)
	want, _ := fresh.full(t)
	if serial != uint32(st.index) || !slices.Equal(got.sorted(), want.sorted()) {
		t.Errorf("serial %d of %d; %d records, want %d", serial, st.index, len(got), len(want))
	}
}

func TestConfig(t *testing.T) {
	good := Key{"a", "hmac-sha256", secret}
	to := []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:53")}
	tests := []struct {
		cfg  Config
		want string
	}{
		{Config{}, ""},
		{Config{Keys: []Key{good}, Notify: to}, ""},
		{Config{Notify: to}, "none may transfer the zone"},
		{Config{Keys: []Key{good, good}}, "twice"},
		{Config{Keys: []Key{{"a", "hmac-md5", secret}}}, "use hmac-sha256"},
		{Config{Keys: []Key{{"a", "hmac-sha256", "c2hvcnQ="}}}, "at least 16 bytes"},
		{Config{Keys: []Key{{"", "hmac-sha256", secret}}}, "not a valid key name"},
		{Config{Keys: []Key{good}, NotifyKey: "b"}, `no key "b"`},
		{Config{Keys: []Key{good, {"b", "hmac-sha512", secret}}, Notify: to}, "one of the keys"},
	}
	for _, tt := range tests {
		err := tt.cfg.Validate()
		if (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%+v: %v, want %q", tt.cfg, err, tt.want)
		}
	}
}
