package process_test

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/miekg/dns"

	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

// TestKilledAtAnyMoment kills a server repeatedly, the first times within moments of
// its first start. It must always start again by itself, with every acknowledged write
// and no lower index.
func TestKilledAtAnyMoment(t *testing.T) {
	bin, dir, addr := harness.Binary(t), t.TempDir(), harness.Loopback(t)
	var acked []string
	var highest uint64
	var written atomic.Bool
	random := rand.New(rand.NewPCG(1, 2))
	rounds := harness.Size(6, 12)
	for round := range rounds {
		p := lab.Spawn(t, bin, addr, dir)
		killed := make(chan struct{})
		var wg sync.WaitGroup
		stop := sync.OnceFunc(func() {
			close(killed)
			wg.Wait()
		})
		defer stop() // also if the test fails before the kill
		wg.Go(func() {
			for i := 0; ; i++ {
				name := fmt.Sprintf("s-%d-%d", round, i)
				index, err := p.Register(name)
				if err == nil {
					acked = append(acked, name)
					highest = max(highest, index)
					written.Store(true)
				}
				select {
				case <-killed:
					return
				default:
				}
			}
		})
		// The first rounds kill the server while it creates its files, the later ones
		// during writes. The last one gets that far on the slowest machine.
		if round == rounds-1 {
			harness.Await(t, "an acknowledged write", written.Load)
		}
		alive := time.NewTimer(time.Duration(round)*150*time.Millisecond + time.Duration(random.IntN(200))*time.Millisecond)
		<-alive.C
		p.Kill(t)
		stop()
	}
	p := lab.Spawn(t, bin, addr, dir)
	harness.Await(t, "the server after the last kill", func() bool {
		_, meta, err := p.Client.Catalog().Services(nil)
		return err == nil && meta.KnownLeader
	})
	services, meta, err := p.Client.Catalog().Services(nil)
	if err != nil {
		t.Fatal(err)
	}
	if meta.LastIndex < highest {
		t.Errorf("index %d, but %d was seen before", meta.LastIndex, highest)
	}
	for _, name := range acked {
		if _, ok := services[name]; !ok {
			t.Errorf("%s was acknowledged and is lost", name)
		}
	}
	t.Logf("%d acknowledged writes over %d kills", len(acked), rounds)
	checkModes(t, filepath.Join(dir, "data"))
}

// checkModes checks that only the owner can access the files in a data directory.
func checkModes(t *testing.T, dir string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// TestRestoreBeforeNXDOMAIN kills a server with a snapshot and thousands of later log
// entries, and queries it from the moment its DNS port is open again. It must never
// answer NXDOMAIN for a name that exists.
func TestRestoreBeforeNXDOMAIN(t *testing.T) {
	harness.Long(t, "ten thousand writes")
	harness.Heavy(t)
	bin, dir, addr := harness.Binary(t), t.TempDir(), harness.Loopback(t)
	conf := harness.Write(t, dir+"/conf.hcl", `raft_snapshot_threshold = 6000
raft_snapshot_interval = "1s"
raft_trailing_logs = 5000`)
	p := lab.Spawn(t, bin, addr, dir, "-config-file="+conf)
	harness.Await(t, "a leader", func() bool {
		_, err := p.Register("first")
		return err == nil
	})
	const writers, each = 32, 320
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for i := range each {
				name := fmt.Sprintf("w%d-%d", w, i)
				if _, err := p.Client.Catalog().Register(&api.CatalogRegistration{
					Node: fmt.Sprintf("n%d", w), Address: fmt.Sprintf("10.0.1.%d", w), Service: &api.AgentService{Service: name, Port: 1},
				}, nil); err != nil {
					t.Errorf("registering %s failed: %v", name, err)
					return
				}
			}
		})
	}
	wg.Wait()
	harness.Await(t, "a snapshot", func() bool {
		snaps, err := filepath.Glob(filepath.Join(dir, "data/raft/snapshots/*.snap"))
		return err == nil && len(snaps) > 0
	})
	last, err := p.Register("last")
	if err != nil || last < writers*each {
		t.Fatalf("index %d, %v", last, err)
	}
	p.Kill(t)

	p = lab.Spawn(t, bin, addr, dir, "-config-file="+conf)
	servfails, answered := 0, false
	harness.Await(t, "an answer for each name", func() bool {
		good := 0
		for _, name := range []string{"first", "w31-319", "last"} {
			r, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion(name+".service.consul.", dns.TypeSRV), addr+":8600")
			switch {
			case err != nil: // the DNS listener is not open yet
				if answered {
					t.Errorf("query for %s failed after an earlier one was answered: %v", name, err)
				}
			case r.Rcode == dns.RcodeServerFailure:
				servfails++
			case r.Rcode != dns.RcodeSuccess || len(r.Answer) != 1:
				t.Errorf("%s: %s with %d answers before the restore has ended", name, dns.RcodeToString[r.Rcode], len(r.Answer))
			default:
				answered = true
				good++
			}
		}
		return good == 3
	})
	harness.Await(t, "an HTTP answer", func() bool { // HTTP opens after DNS
		_, meta, err := p.Client.Catalog().Service("last", "", nil)
		if err == nil && meta.LastIndex < last {
			t.Errorf("index %d after the restart, %d before", meta.LastIndex, last)
		}
		return err == nil
	})
	t.Logf("%d SERVFAIL before the first full answer", servfails)
}
