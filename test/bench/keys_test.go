package bench_test

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// manyConns raises the limit of connections for each address, because a benchmark opens
// all of them from one address.
const manyConns = "-hcl=limits { http_max_conns_per_client = 10000 }"

// spawnLeader starts a server and waits until it is the leader.
func spawnLeader(b *testing.B, bin, addr, dir string) *lab.Process {
	p := lab.Spawn(b, bin, addr, dir, "-log-level=warn", manyConns)
	harness.Await(b, "a leader", func() bool {
		_, err := p.Register("first")
		return err == nil
	})
	return p
}

// BenchmarkMillionKeys writes a million keys of 100 bytes to a server process. It
// reports memory, the time and size of a snapshot, and how soon after a kill and
// restart the server answers DNS queries and key reads again.
func BenchmarkMillionKeys(b *testing.B) {
	for range b.N {
		millionKeys(b)
	}
}

func millionKeys(b *testing.B) {
	const keys, together, writers = 1_000_000, 125, 8
	bin, dir, addr := harness.Binary(b), b.TempDir(), harness.Loopback(b)
	p := spawnLeader(b, bin, addr, dir)
	memory, began := lab.RSS(b, p.Cmd.Process.Pid), time.Now()
	value := bytes.Repeat([]byte{'x'}, 100)
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for n := w * together; n < keys; n += writers * together {
				ops := make(api.KVTxnOps, together)
				for i := range ops {
					ops[i] = &api.KVTxnOp{Verb: api.KVSet, Key: fmt.Sprintf("app/%03d/key-%06d", (n+i)%1000, n+i), Value: value}
				}
				if ok, _, _, err := p.Client.KV().Txn(ops, nil); !ok || err != nil {
					b.Errorf("transaction: %v %v", ok, err)
					return
				}
			}
		})
	}
	wg.Wait()
	b.ReportMetric(time.Since(began).Seconds(), "fill-s")
	b.ReportMetric(float64(lab.RSS(b, p.Cmd.Process.Pid)-memory)*1024/keys, "B/key")
	began = time.Now()
	snap, _, err := p.Client.Snapshot().Save(nil)
	if err != nil {
		b.Fatal(err)
	}
	size, err := io.Copy(io.Discard, snap)
	if err != nil {
		b.Fatal(err)
	}
	_ = snap.Close()
	b.ReportMetric(time.Since(began).Seconds(), "snapshot-s")
	b.ReportMetric(float64(size)/(1<<20), "snapshot-MiB")
	p.Kill(b)
	began = time.Now()
	p = lab.Spawn(b, bin, addr, dir, "-log-level=warn", manyConns)
	harness.Await(b, "an answer", func() bool {
		r, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion("consul.service.consul.", dns.TypeA), addr+":8600")
		return err == nil && len(r.Answer) == 1
	})
	b.ReportMetric(time.Since(began).Seconds(), "dns-restart-s")
	harness.Await(b, "a key", func() bool {
		e, _, err := p.Client.KV().Get("app/999/key-999999", nil)
		return err == nil && e != nil
	})
	b.ReportMetric(time.Since(began).Seconds(), "keys-restart-s")
	p.Kill(b)
}
