//go:build linux

package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/rig"
)

const (
	narrowRate      = 512_000
	narrowRoundTrip = 60 * time.Millisecond

	largeCatalog = 3_000   // instances
	largeZone    = 20_000  // hosts
	largeValue   = 500_000 // bytes

	// These are the sizes of one transfer with its headers. They cap the count on the wide path, which repeated copies would raise.
	catalogBytes = 2_500_000 // for each server
	zoneBytes    = 1_100_000
	valueBytes   = largeValue * 105 / 100
)

// TestWANNarrow checks G18 on a line of 512 kbit/s. A run on a wide path first counts the bytes that each transfer needs. Each server
// has its own copy of a remote catalog, so those of a site with three servers are three copies.
func TestWANNarrow(t *testing.T) {
	needPaths(t)
	for _, l := range layouts() {
		t.Run(string(l), func(t *testing.T) {
			wide := transfersOn(t, "wide", l, harness.Binary(t), rig.Path{RoundTrip: narrowRoundTrip})
			narrow := transfersOn(t, "narrow", l, harness.Binary(t), rig.Path{RoundTrip: narrowRoundTrip, Rate: narrowRate, Queue: 2 * time.Second})
			for i := range min(len(wide), len(narrow)) {
				narrow[i].judge(t, l, min(wide[i].bytes, wide[i].size))
			}
		})
	}
}

// TestWANWide compares the times of large transfers and the idle traffic on a wide path with those of the former release.
func TestWANWide(t *testing.T) {
	needPaths(t)
	harness.NotInCI(t, "it compares times")
	if *former == "" {
		t.Skip("needs the binary of the former release: make test-paths FORMER=/path/to/consul")
	}
	path := rig.Path{RoundTrip: narrowRoundTrip}
	for _, l := range layouts() {
		if l == withKey { // release 0.8.0 does not encrypt its calls; delete this when it is no longer supported
			continue
		}
		t.Run(string(l), func(t *testing.T) {
			was, is := idleTraffic(t, "former", l, *former, path), idleTraffic(t, "present", l, harness.Binary(t), path)
			if is > was*11/10 {
				t.Errorf("the idle traffic has grown from %d to %d bytes a minute, want at most a tenth more", was, is)
			}
			before, after := map[string][]time.Duration{}, map[string][]time.Duration{}
			for range rounds(1, 5) {
				for _, x := range transfersOn(t, "former", l, *former, path) {
					before[x.what] = append(before[x.what], x.took)
				}
				for _, x := range transfersOn(t, "present", l, harness.Binary(t), path) {
					after[x.what] = append(after[x.what], x.took)
				}
			}
			for _, what := range sortedKeys(before) {
				was, is := rig.Summarize(before[what]).Median, rig.Summarize(after[what]).Median
				figures(t, fmt.Sprintf("wide, %s: %s", l, what), after[what], "former=%v", was.Round(time.Millisecond))
				if *full && is > was*11/10 {
					t.Errorf("%s takes %v in place of %v, want at most a tenth more", what, is, was)
				}
			}
		})
	}
}

// idleTraffic returns the bytes that cross the path in a minute, in both directions and with their headers.
func idleTraffic(t *testing.T, title string, l layout, binary string, path rig.Path) (perMinute int64) {
	t.Run(title+"-idle", func(t *testing.T) {
		e := newEnds(t, title, l, binary, path)
		e.startServers()
		e.furnish()
		pause(e.ctx, 40*time.Second) // until the gossip and the connections of the start have ended
		minutes := rounds(2, 5)      // single minutes of one release differ by more than a tenth
		to0, from0 := e.carried()
		pause(e.ctx, time.Duration(minutes)*time.Minute)
		to, from := e.carried()
		perMinute = (to + from - to0 - from0) / int64(minutes)
		figures(t, e.title+": idle", nil, "bytes-a-minute=%d", perMinute)
	})
	return perMinute
}

// transfer is the measurement of one large transfer.
type transfer struct {
	what  string
	err   error
	took  time.Duration
	bytes int64 // in the busier direction, with headers
	size  int64 // the most that one transfer needs
	lost  int
	loadResult
}

func (x transfer) judge(t *testing.T, l layout, bytes int64) {
	t.Helper()
	limit := (2*time.Duration(bytes)*8*time.Second/narrowRate + 5*time.Second).Round(time.Millisecond)
	figures(t, fmt.Sprintf("narrow, %s: %s", l, x.what), nil, "took=%v limit=%v bytes=%d needed=%d", x.took, limit, x.bytes, bytes)
	if x.took > limit {
		t.Errorf("%s took %v, want at most %v", x.what, x.took, limit)
	}
	if x.lost > 0 {
		t.Errorf("%s: a healthy datacenter was lost %d times", x.what, x.lost)
	}
	if len(x.failed) > 0 {
		t.Errorf("%s: %d of %d small writes failed:%s", x.what, len(x.failed), len(x.writes), firstLines(x.failed))
	}
	if x.stale > 10 {
		t.Errorf("%s: the stale answers are %s, want at most a tenth", x.what, x.staleAt)
	}
}

// transfersOn sends a catalog, values and a zone over a path, in a subtest. A transfer that does not arrive fails the test.
func transfersOn(t *testing.T, title string, l layout, binary string, path rig.Path) (all []transfer) {
	t.Run(title, func(t *testing.T) {
		e := newEnds(t, title, l, binary, path)
		note := func(size int64, x transfer) {
			x.size = size
			all = append(all, x)
			figures(t, e.title+": "+x.what, nil, "took=%v bytes=%d %v lost=%d", x.took, x.bytes, x.loadResult, x.lost)
			if x.err != nil {
				t.Errorf("%s: %v", x.what, x.err)
			}
		}
		note(catalogBytes*int64(len(e.dcs[1].servers)), e.sendCatalog())
		e.startClient()
		for _, a := range []*agent{e.dcs[0].servers[0], e.client(0)} {
			value := make([]byte, largeValue)
			rand.Read(value)
			note(valueBytes, e.measure("value written at "+a.name, func() error { return a.put(e.ctx, "/v1/kv/large?dc=dc2", value) }))
			harness.Must(t, e.client(1).put(e.ctx, "/v1/kv/large", value)) // the read is measured even if the write has failed
			note(valueBytes, e.measure("value read at "+a.name, func() error { return a.readsValue(value) }))
		}
		note(zoneBytes, e.sendZone())
	})
	return all
}

// measure runs a transfer under load, when the former one has left the path.
func (e *ends) measure(what string, send func() error) transfer {
	e.insist("the names before: "+what, func(ctx context.Context) error { return e.current(ctx, e.endAgents()) })
	load := e.startLoad(e.endAgents())
	finish := e.begin(what)
	return finish(send(), load)
}

// begin starts the measurement of a transfer. The function that it returns ends the measurement and the load.
func (e *ends) begin(what string) func(error, *load) transfer {
	began, lost := time.Now(), len(e.losses())
	to0, from0 := e.carried()
	return func(err error, l *load) transfer {
		to, from := e.carried()
		x := transfer{what: what, err: err, took: time.Since(began).Round(time.Millisecond), bytes: max(to-to0, from-from0)}
		x.loadResult = l.end()
		x.lost = len(e.losses()) - lost
		return x
	}
}

// sendCatalog fills dc1, and starts the servers of dc2. It measures from their join to their first full copies.
func (e *ends) sendCatalog() transfer {
	const batch, services = 20, 250
	type object = map[string]any
	for first := 0; first < largeCatalog; first += batch {
		var ops []object
		for i := first; i < first+batch; i++ {
			node, service := fmt.Sprintf("host%d", i), fmt.Sprintf("app%d", i%services)
			instance := object{"ID": service, "Service": service, "Port": 80, "Tags": []string{"prod", "v1"}, "Meta": object{"version": "1.2.3"}}
			check := object{"Node": node, "CheckID": "http", "Name": "http", "ServiceID": service, "Status": "passing"}
			ops = append(ops,
				object{"Node": object{"Verb": "set", "Node": object{"Node": node, "Address": fmt.Sprintf("10.5.%d.%d", i/250, i%250)}}},
				object{"Service": object{"Verb": "set", "Node": node, "Service": instance}},
				object{"Check": object{"Verb": "set", "Check": check}})
		}
		harness.Must(e.t, e.dcs[0].servers[0].put(e.ctx, "/v1/txn", ops))
	}
	if e.layout == relayed {
		relay := e.dcs[2].servers
		e.insist("the relay's copy", func(ctx context.Context) error { return e.copied(ctx, relay, largeCatalog+services) })
	}
	e.startServers()
	finish := e.begin("catalog")
	e.furnish()
	load := e.startLoad(e.endServers())
	_, err := await(e.ctx, transferWait, func(ctx context.Context) error { return e.copied(ctx, e.dcs[1].servers, largeCatalog+services) })
	return finish(err, load)
}

// sendZone imports a zone in dc1, and measures from then until the client agent of dc2 resolves its last host.
func (e *ends) sendZone() transfer {
	var hosts bytes.Buffer
	var addr, name string
	for i := range largeZone {
		addr, name = fmt.Sprintf("10.7.%d.%d", i/250, i%250), fmt.Sprintf("host%d.corp.example.", i)
		fmt.Fprintln(&hosts, addr, name[:len(name)-1])
	}
	file := harness.Write(e.t, filepath.Join(e.rig.Dir(), "corp.hosts"), hosts.String())
	return e.measure("zone", func() error {
		e.dcs[0].servers[0].command(e.binary, "dns", "zone", "import", "-yes", "corp.example", file)
		_, err := await(e.ctx, transferWait, func(ctx context.Context) error { return e.client(1).answers(ctx, name, addr) })
		return err
	})
}

func (a *agent) readsValue(want []byte) error {
	got, _, err := a.do(a.lab.ctx, http.MethodGet, "/v1/kv/large?raw&dc=dc2", nil)
	if err == nil && !bytes.Equal(got, want) {
		return errors.New("the value differs from the one that was written")
	}
	return err
}
