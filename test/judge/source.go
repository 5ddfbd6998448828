package judge

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/internal/sleep"
	testzones "consul.internal/test/zones"
	"github.com/miekg/dns"
)

// This file has a secondary zone, and the primary name server from which it is copied (docs/guides/zone-transfers.md).

const (
	copiedZone  = "copied.example."
	sourceIP    = "10.9.9.4"
	sourcePause = 3 * time.Second
	// sourceRefresh is the least refresh interval that the servers accept, in seconds. The source sends no NOTIFY.
	sourceRefresh = 5
)

// sourceRecords returns the TXT records of a version of copiedZone, by label. Each version adds, changes, keeps and deletes some.
func sourceRecords(serial uint32) map[string]string {
	records := map[string]string{}
	for i := range uint32(8) {
		if (serial+i)%5 > 0 {
			records[fmt.Sprint("host", i)] = fmt.Sprint("v", serial/(i+1))
		}
	}
	return records
}

// startSource serves copiedZone until ctx is done, and changes it while the ledger is open.
func (w *world) startSource(ctx context.Context, wg *sync.WaitGroup, s *nameServer) {
	l, err := w.net.Host(s.ip).Listen(ctx, s.ip+":53")
	if err != nil {
		w.abort(Simulation, "could not start a name server: %v", err)
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	primary := testzones.NewPrimary(w.t, copiedZone, nil, 0)
	next := func() {
		w.sourced++
		records := sourceRecords(w.sourced)
		var lines []string
		for _, label := range slices.Sorted(maps.Keys(records)) {
			lines = append(lines, label+" TXT "+records[label])
		}
		primary.Set(w.sourced, lines...)
	}
	w.change(next)
	primary.Alter(s.transfer)
	primary.Serve(slowListener{l, ctx, s})
	w.every(ctx, wg, sourcePause, func(*rand.Rand) {
		w.change(func() {
			if w.ledger.open {
				next()
			}
		})
	})
}

// slowListener delays the connections of a name server while that is slow.
type slowListener struct {
	net.Listener
	ctx    context.Context
	server *nameServer
}

// Accept implements net.Listener.
func (l slowListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if conduct(l.server.conduct.Load()) == slow {
		sleep.For(l.ctx, slowDelay)
	}
	return c, err
}

// transfer gives the source's reply its refresh interval and the server's conduct. The zone fits into one message.
func (s *nameServer) transfer(q *dns.Msg, replies []*dns.Msg) []*dns.Msg {
	r := replies[0]
	for _, rr := range r.Answer {
		if soa, ok := rr.(*dns.SOA); ok {
			soa.Refresh = sourceRefresh
		}
	}
	switch c, last := conduct(s.conduct.Load()), len(r.Answer)-1; {
	case c == silent:
		return nil
	case q.Question[0].Qtype == dns.TypeSOA:
	case c == garbling: // the transfer never ends
		r.Answer = r.Answer[:last-1]
	case c == lying:
		r.Answer = slices.Insert(r.Answer, last, addressRecord(outsideName(0, "public.example."), forgedIP))
	}
	return replies
}

// copySource creates copiedZone unless it exists, and waits for its records.
func (w *world) copySource() {
	if _, z := w.stateOf(w.primary).Zone(nil, copiedZone); z == nil {
		source := object{"Source": object{"Primaries": []string{sourceIP}}}
		w.insist("dns zone create", w.servers(w.primary)[0], put(mayOperate, "/v1/dns/zones/"+copiedZone, source))
	}
	w.await(w.sourceIsCopied)
}

// sourceIsCopied returns an error unless each server that is meant to have the DNS zones has the source's version of copiedZone.
func (w *world) sourceIsCopied() error {
	if _, all := w.stateOf(w.primary).Zones(nil); len(all) == 0 { // the ledger judges that
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	want := sourceRecords(w.sourced)
	for _, m := range w.where(func(m *machine) bool { return m.Server && w.copied(m.DC, zones) }) {
		_, z := m.agent.Store.State().Zone(nil, copiedZone)
		if z == nil {
			return fmt.Errorf("%s lacks %s", m, copiedZone)
		}
		got := map[string]string{}
		for set := range z.All() {
			if set.Name != copiedZone {
				got[strings.TrimSuffix(set.Name, "."+copiedZone)] = strings.Trim(strings.Join(z.Texts(set), ""), `"`)
			}
		}
		if z.Serial != w.sourced || !maps.Equal(got, want) {
			return fmt.Errorf("%s has the serial %d of %s with %v and the error %q, and its source has %d with %v",
				m, z.Serial, copiedZone, got, z.Copy.Error, w.sourced, want)
		}
	}
	return nil
}
