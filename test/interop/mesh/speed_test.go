package mesh

import (
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// path leads from a program over two proxies to a program.
type path struct {
	addr string
	ends [2]*process
}

// cpu returns the microseconds of processor time that both proxies use during work.
func (p path) cpu(work func()) float64 {
	before := p.ends[0].cpu() + p.ends[1].cpu()
	work()
	return micro(p.ends[0].cpu() + p.ends[1].cpu() - before)
}

func micro(d time.Duration) float64 { return float64(d) / 1e3 }

const bulkSize = 1 << 28

// answer is the program at the far end. It echoes, or sends bulkSize bytes for a 'b'.
func answer(c net.Conn) {
	for b := make([]byte, 1024); ; {
		n, err := c.Read(b)
		if err != nil {
			return
		}
		if b[0] != 'b' {
			_, _ = c.Write(b[:n])
			continue
		}
		b = make([]byte, 128<<10)
		for range bulkSize / len(b) {
			must(c.Write(b))
		}
		return
	}
}

func roundTrip(c net.Conn, b []byte) error {
	_, _ = c.Write(b)
	_, err := io.ReadFull(c, b)
	return err
}

func (p path) open() net.Conn {
	c := must(dial(p.addr))
	must(0, roundTrip(c, []byte{0}))
	return c
}

func (p path) bulk() float64 {
	return p.cpu(func() {
		c, b := p.open(), make([]byte, 128<<10)
		defer c.Close()
		must(c.Write([]byte("b")))
		for range bulkSize / len(b) {
			must(io.ReadFull(c, b))
		}
	}) / 1e3 / (bulkSize / 1e9)
}

func (p path) connections() float64 {
	const clients, each = 8, 50
	return p.cpu(func() {
		var wg sync.WaitGroup
		for range clients {
			wg.Go(func() {
				for range each {
					_ = p.open().Close()
				}
			})
		}
		wg.Wait()
	}) / (clients * each)
}

func (p path) firstByte() float64 {
	var all []float64
	for tick := time.Tick(3 * time.Millisecond); len(all) < 100; <-tick {
		began := time.Now()
		c := p.open()
		all = append(all, micro(time.Since(began)))
		_ = c.Close()
	}
	return quantile(all, 0.5)
}

func (p path) idle() float64 {
	const count = 3000
	before := p.ends[0].memory() + p.ends[1].memory()
	for range count {
		defer p.open().Close()
	}
	return (p.ends[0].memory() + p.ends[1].memory() - before) / count / 1e3
}

// load returns the times of the round trips of one second, at a rate or, with 0, without pauses.
func (p path) load(rate int) []float64 {
	const clients = 32
	var conns [clients]net.Conn
	for i := range conns {
		conns[i] = p.open()
		defer conns[i].Close()
	}
	var times [clients][]float64
	var wg sync.WaitGroup
	began := time.Now()
	for i, c := range conns {
		wg.Go(func() {
			for n, b := i, make([]byte, 1024); time.Since(began) < time.Second; n += clients {
				if rate > 0 {
					<-time.After(time.Duration(n)*time.Second/time.Duration(rate) - time.Since(began))
				}
				sent := time.Now()
				must(0, roundTrip(c, b))
				times[i] = append(times[i], micro(time.Since(sent)))
			}
		})
	}
	wg.Wait()
	return slices.Concat(times[:]...)
}

func quantile(all []float64, q float64) float64 {
	slices.Sort(all)
	return all[int(q*float64(len(all)))]
}

// fastest returns the microseconds of the fastest of many calls.
func fastest(do func()) float64 {
	best := time.Hour
	for range 2000 {
		began := time.Now()
		do()
		best = min(best, time.Since(began))
	}
	return micro(best)
}

// TestSpeed prints the table of make bench-mesh. The paths take turns; each figure is a median.
func TestSpeed(t *testing.T) {
	listen(t, "127.0.0.1:7000", answer)
	newAgent(t, 1)
	web, db := newAgent(t, 2, caller("db")), newAgent(t, 3, service("db", 7000))
	paths := []path{
		{byPort, [2]*process{web.process, db.process}},
		{"127.0.0.1:9100",
			[2]*process{haproxy(t, "127.0.0.1:9100", "127.0.0.1:9101 "+web.pem("web")), haproxy(t, "127.0.0.1:9101 "+db.pem("db"), "127.0.0.1:7000")}},
		{"127.0.0.1:9102", [2]*process{haproxy(t, "127.0.0.1:9102", "127.0.0.1:9103"), haproxy(t, "127.0.0.1:9103", "127.0.0.1:7000")}},
	}
	probe := haproxy(t,
		"127.0.0.1:9104\n log stdout format raw daemon\n log-format resumed=%[ssl_bc_is_resumed]\n option logasap", "127.0.0.1:9101 "+web.pem("web"))
	for _, p := range append(paths, path{"127.0.0.1:9104", [2]*process{probe, probe}}) {
		eventually(t, p.addr, func() error {
			c, err := dial(p.addr)
			if err != nil {
				return err
			}
			defer c.Close()
			return roundTrip(c, []byte{0})
		})
		p.connections()
	}
	fmt.Printf("HAProxy resumed %d of its first 400 sessions\n", strings.Count(probe.Output(t), "resumed=1"))
	rounds := must(strconv.Atoi(cmp.Or(os.Getenv("ROUNDS"), "5")))
	row := func(name string, goal float64, rounds int, measure func(path) float64) {
		var all [3][]float64
		for range rounds {
			for i, p := range paths {
				all[i] = append(all[i], measure(p))
			}
		}
		ours, theirs := quantile(all[0], 0.5), quantile(all[1], 0.5)
		fmt.Printf("| %s | %.0f | %.0f | %.2f | %.1f | %.0f |\n", name, ours, theirs, ours/theirs, goal, quantile(all[2], 0.5))
	}
	fmt.Printf("load average before: %s", must(os.ReadFile("/proc/loadavg")))
	fmt.Println("| both ends together | built-in proxy | HAProxy | ratio | goal | HAProxy without TLS |\n|---|---|---|---|---|---|")
	row("memory per idle connection, KB", 0.5, 1, path.idle)
	row("CPU per GB, ms", 0.9, rounds, path.bulk)
	row("CPU per new connection, µs", 0.5, rounds, path.connections)
	row("time to the first byte, µs", 1, rounds, path.firstByte)
	var rates, direct []float64
	for range 3 {
		rates = append(rates, float64(len(paths[1].load(0))))
	}
	half := int(quantile(rates, 0.5)) / 2
	// One pause of 10 ms decides the 99th percentile of a second, so this row needs more rounds.
	tail := func(p path) float64 { return quantile(p.load(half), 0.99) }
	row(fmt.Sprintf("99th percentile of 1 KB round trips, %d a second, µs", half), 0.8, 9*rounds, tail)
	for range 3 {
		direct = append(direct, tail(path{addr: "127.0.0.1:7000"}))
	}
	fmt.Printf("99th percentile without proxies: %.0f µs\n", quantile(direct, 0.5))

	gcm, record, nonce := must(cipher.NewGCM(must(aes.NewCipher(make([]byte, 16))))), make([]byte, 16<<10, 17<<10), make([]byte, 12)
	sealing := fastest(func() { must(gcm.Open(record[:0], nonce, gcm.Seal(record[:0], nonce, record, nil), nil)) })
	peer := must(ecdh.P256().GenerateKey(rand.Reader)).PublicKey()
	exchange := fastest(func() { must(must(ecdh.P256().GenerateKey(rand.Reader)).ECDH(peer)) })
	fmt.Printf("bare ciphers at both ends: AES-128-GCM %.0f ms per GB, P-256 key exchange %.0f µs per connection\n",
		sealing*1e6/float64(len(record)), 2*exchange)
}
