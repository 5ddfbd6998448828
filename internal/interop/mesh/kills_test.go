package mesh

import (
	"cmp"
	"crypto/md5"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestKills kills programs and agents of two machines. Right after each kill, before a check
// notices it, real clients must succeed. Streams run all the time, and may break only at the
// killed instance.
func TestKills(t *testing.T) {
	var text strings.Builder
	for i := range 3000 {
		fmt.Fprintf(&text, "%x", md5.Sum([]byte(strconv.Itoa(i))))
	}
	content := text.String()
	names := []string{"pg", "redis", "h2", "db"}
	clients := []func(host, port string) (string, error){
		func(host, port string) (string, error) {
			return run(pgBin()+"psql", "-XAt", "-h", host, "-p", port, "-U", "postgres", "-c", "select '"+content+"'")
		},
		func(host, port string) (string, error) {
			return run("redis-cli", "-h", host, "-p", port, "echo", content)
		},
		func(host, port string) (string, error) {
			return run("curl", "-sS", "--noproxy", "*", "--http2-prior-knowledge", "http://"+host+":"+port+"/data")
		},
		func(host, port string) (string, error) { _, err := call(host+":"+port, 1<<20); return content, err },
	}
	ask := func(kind int, host string, port int) error {
		got, err := clients[kind](host, strconv.Itoa(port))
		return cmp.Or(err, expect(got == content, "%s at %s: %d other bytes: %.80s", names[kind], host, len(got), got))
	}
	server := newAgent(t, 1)
	// Without ejection every second connection tries the dead instance.
	server.put("/v1/config", `{"Kind":"service-defaults","Name":"web","UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"BaseEjectionTime":"1ms"}}}}`)
	newAgent(t, 2, caller(names...))
	var machines [2][]*process // the programs, then the agent
	for m := range machines {
		port := func(kind int) string { return strconv.Itoa(7000 + 10*m + kind) }
		data, services := dir(), ""
		must(run("chown", "postgres", data))
		must(run(as("postgres", pgBin()+"initdb", "-N", "-A", "trust", data)...))
		for kind, name := range names {
			services += service(name, 7000+10*m+kind)
		}
		machines[m] = []*process{
			start(t, as("postgres", pgBin()+"postgres", "-D", data, "-F", "-h", "127.0.0.1", "-k", data, "-p", port(0))...),
			start(t, "redis-server", "--bind", "127.0.0.1", "--port", port(1), "--save", "", "--dir", dir()),
			start(t, "nghttpd", "--no-tls", "-a", "127.0.0.1", "-d", filepath.Dir(file("data", content)), port(2)),
			start(t, "mesh.test", "echo", "127.0.0.1:"+port(3), strconv.Itoa(m)),
			newAgent(t, 3+m, services).process,
		}
	}
	healthy := func(m int) {
		for kind, name := range names {
			eventually(t, name, func() error {
				found, err := net.LookupHost(name + ".connect.consul")
				return cmp.Or(err, expect(len(found) == 2, "instances: %v", found), ask(kind, "127.0.0.1", 7000+10*m+kind))
			})
		}
		reaches(t, byName, byte('0'+m))
	}
	healthy(0)
	healthy(1)

	var killing [2]atomic.Int64 // increases before and after each kill that concerns streams
	var streams, broken, early atomic.Int64
	var done atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer done.Store(true)
	for _, addr := range []string{byName, "127.0.0.1:9003"} {
		wg.Go(func() {
			for tick := time.Tick(20 * time.Millisecond); !done.Load(); <-tick {
				before := [2]int64{killing[0].Load(), killing[1].Load()}
				by, err := call(addr, 1<<20)
				hit := func(m byte) bool { return before[m]%2 == 1 || before[m] != killing[m].Load() }
				switch streams.Add(1); {
				case err == nil:
				case by != 0 && hit(by-'0') && !errors.Is(err, errChanged):
					broken.Add(1)
				case by == 0 && (hit(0) || hit(1)):
					early.Add(1)
				default:
					t.Errorf("a stream to %s at instance %q: %v", addr, by, err)
				}
			}
		})
	}
	random, asked, kills := rand.New(rand.NewPCG(22, 2)), 0, must(strconv.Atoi(cmp.Or(os.Getenv("KILLS"), "100")))
	for n := range kills {
		m, victim, step := random.IntN(2), n%5, int64(n%5/3)
		killing[m].Add(step)
		machines[m][victim].kill()
		killing[m].Add(step)
		for kind, name := range names {
			if victim == kind || victim == 4 {
				asked += 2
				if err := errors.Join(ask(kind, name+".virtual.consul", 5432), ask(kind, "127.0.0.1", 9000+kind)); err != nil {
					t.Errorf("after kill %d: %v", n, err)
				}
			}
		}
		machines[m][victim].start()
		healthy(m)
	}
	t.Logf("%d kills, %d clients right after them; %d streams of 1 MiB, of which %d broke at the killed instance, and %d during a kill before their first byte", kills, asked, streams.Load(), broken.Load(), early.Load())
}

func pgBin() string { return must(filepath.Glob("/usr/lib/postgresql/*/bin"))[0] + "/" }
