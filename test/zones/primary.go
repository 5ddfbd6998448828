package zones

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/dnszone"
)

// Primary is a name server from which a secondary zone can be copied. Its SOA record has a refresh interval of 10 minutes, a retry
// interval of one minute, and expires after a day.
type Primary struct {
	t    testing.TB
	apex string

	mu       sync.Mutex
	key      *dnszone.TSIGKey
	serial   uint32
	versions map[uint32][]string
	alter    func(q *dns.Msg, replies []*dns.Msg) []*dns.Msg
	asked    []string
}

// NewPrimary returns a primary with a serial and the lines of a zone file. It refuses queries without the key, which may be nil.
func NewPrimary(t testing.TB, apex string, key *dnszone.TSIGKey, serial uint32, lines ...string) *Primary {
	return &Primary{t: t, apex: apex, key: key, serial: serial, versions: map[uint32][]string{serial: lines}}
}

// Set gives the primary its next version.
func (p *Primary) Set(serial uint32, lines ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.serial, p.versions[serial] = serial, lines
}

// Alter lets a function, which may be nil, change the replies to each query. Those that keep their TSIG record are signed.
func (p *Primary) Alter(alter func(q *dns.Msg, replies []*dns.Msg) []*dns.Msg) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.alter = alter
}

// Asked returns the types of the queries since the last call.
func (p *Primary) Asked() (types []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	types, p.asked = p.asked, nil
	return types
}

// Serve answers the connections of a listener until the test ends.
func (p *Primary) Serve(l net.Listener) {
	var wg sync.WaitGroup
	p.t.Cleanup(func() {
		_ = l.Close()
		wg.Wait()
	})
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { p.answer(&dns.Conn{Conn: c}) })
		}
	})
}

func (p *Primary) answer(c *dns.Conn) {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Hour))
	q := new(dns.Msg)
	wire, err := c.ReadMsgHeader(nil)
	if err != nil || q.Unpack(wire) != nil {
		return
	}
	var mac string
	if sig := q.IsTsig(); sig != nil {
		mac = sig.MAC
	}
	for i, r := range p.replies(q, wire) {
		if wire, err = r.Pack(); r.IsTsig() != nil {
			wire, mac, err = dns.TsigGenerate(r, p.key.Secret, mac, i > 0)
		}
		if _, sent := c.Write(wire); err != nil || sent != nil {
			return
		}
	}
	_, _ = c.Conn.Read(make([]byte, 1)) // the client closes the connection
}

func (p *Primary) replies(q *dns.Msg, wire []byte) (replies []*dns.Msg) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asked = append(p.asked, dns.TypeToString[q.Question[0].Qtype])
	if p.key != nil && dns.TsigVerify(wire, p.key.Secret, "", false) != nil {
		return []*dns.Msg{new(dns.Msg).SetRcode(q, dns.RcodeNotAuth)}
	}
	for lines := range slices.Chunk(p.lines(q), 100) {
		r := new(dns.Msg).SetReply(q)
		r.Authoritative = true
		for _, line := range lines {
			rr, err := dns.NewRR("$ORIGIN " + p.apex + "\n$TTL 60\n" + line)
			if err != nil {
				p.t.Error(err)
				return nil
			}
			r.Answer = append(r.Answer, rr)
		}
		if p.key != nil {
			r.SetTsig(p.key.Name, p.key.Algorithm+".", 300, time.Now().Unix())
		}
		replies = append(replies, r)
	}
	if p.alter != nil {
		return p.alter(q, replies)
	}
	return replies
}

// lines returns the records that answer a query.
func (p *Primary) lines(q *dns.Msg) []string {
	soa := func(serial uint32) []string { return []string{fmt.Sprintf("@ SOA ns h %d 600 60 86400 10", serial)} }
	without := func(a, b []string) []string {
		return slices.DeleteFunc(slices.Clone(a), func(line string) bool { return slices.Contains(b, line) })
	}
	latest, now := soa(p.serial), p.versions[p.serial]
	switch q.Question[0].Qtype {
	case dns.TypeSOA:
		return latest
	case dns.TypeIXFR:
		have := q.Ns[0].(*dns.SOA).Serial
		if old, ok := p.versions[have]; ok {
			return slices.Concat(latest, soa(have), without(old, now), latest, without(now, old), latest)
		}
	}
	return slices.Concat(latest, []string{"@ NS ns"}, now, latest)
}
