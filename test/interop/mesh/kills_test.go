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
	"regexp"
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
	web := newAgent(t, 2, caller(names...), `log_level = "debug"`)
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
	var streams, broken atomic.Int64
	var done atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer done.Store(true)
	for _, addr := range []string{byName, "127.0.0.1:9003"} {
		wg.Go(func() {
			for tick := time.Tick(20 * time.Millisecond); !done.Load(); <-tick {
				before, n := [2]int64{killing[0].Load(), killing[1].Load()}, streams.Add(1)
				from := net.IPv4(127, byte(1+n>>16), byte(n>>8), byte(n))
				greeting, err := stream(from, addr)
				if err == nil {
					continue
				}
				after := [2]int64{killing[0].Load(), killing[1].Load()}
				switch m, opened := machineOf(web, from); {
				case !opened:
					t.Errorf("the stream from %s to %s reached no instance: %v", from, addr, err)
				case os.IsTimeout(err):
					t.Errorf("the stream from %s to machine %d hangs", from, m)
				case errors.Is(err, errChanged), greeting != 0 && greeting != '0'+m:
					t.Errorf("the stream from %s to machine %d has wrong bytes (greeting %q): %v", from, m, greeting, err)
				case before[m]%2 == 0 && before[m] == after[m]:
					t.Errorf("the stream from %s to machine %d broke without a kill there: %v", from, m, err)
				default:
					broken.Add(1)
					if greeting == 0 {
						t.Logf("the stream from %s was open to the killed machine %d, and broke before its first byte", from, m)
					}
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
	done.Store(true)
	wg.Wait()
	t.Logf("%d kills, %d clients right after them; %d streams of 1 MiB, of which %d were open to the killed instance and broke",
		kills, asked, streams.Load(), broken.Load())
}

// stream is call with 1 MiB, from a source address that identifies it in the proxy's log.
func stream(from net.IP, addr string) (greeting byte, err error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: from}, Deadline: time.Now().Add(time.Minute)}
	c, err := d.Dial("tcp4", addr)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	_ = c.SetDeadline(d.Deadline)
	var b [1]byte
	if _, err := c.Read(b[:]); err != nil {
		return 0, err
	}
	return b[0], exchange(c, 1<<20)
}

// machineOf returns the machine to which the caller's proxy has connected a stream. The proxy logs
// that only after it has learned that the connection to the program is open.
func machineOf(web *agent, from net.IP) (m byte, opened bool) {
	line := regexp.MustCompile(`from="?` + regexp.QuoteMeta(from.String()) + `:\d+"? to="?127\.0\.0\.([34]):`)
	for end, tick := time.Now().Add(10*time.Second), time.Tick(20*time.Millisecond); time.Now().Before(end); <-tick {
		if found := line.FindStringSubmatch(web.Output(web.t)); found != nil {
			return found[1][0] - '3', true
		}
	}
	return 0, false
}

func pgBin() string { return must(filepath.Glob("/usr/lib/postgresql/*/bin"))[0] + "/" }
