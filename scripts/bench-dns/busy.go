//go:build ignore

// Command busy writes the catalog of the part "busy", keeps a server at work, and checks the answers.
//
//	busy [flags] zone | fill | check | undrain | idle | changes | listings | snapshots | drains
//
// The last five are the loads. Each prints how many operations it has done. See proxies.go and crowd.go for the loads of the part "proxies".
package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/miekg/dns"
)

const (
	nodes            = 2000
	perTransaction   = 64
	changesPerSecond = 150
)

// A bench is what the flags say.
type bench struct {
	server, agent, binary string
	long                  time.Duration
	services              int
}

func main() {
	var b bench
	flag.StringVar(&b.server, "server", "", "address of the server")
	flag.StringVar(&b.agent, "agent", "", "address of the agent whose answers must follow the drains")
	flag.StringVar(&b.binary, "binary", "", "the program that starts the drains")
	flag.DurationVar(&b.long, "for", 0, "how long a load lasts")
	flag.IntVar(&b.services, "services", 20000, "number of services")
	drains := flag.Bool("drains", false, "let check accept answers without the drained nodes")
	flag.Parse()
	log.SetFlags(0)
	log.SetPrefix("busy " + flag.Arg(0) + ": ")
	switch flag.Arg(0) {
	case "zone":
		b.zone()
	case "fill":
		b.fill()
	case "check":
		var drained []int
		if *drains {
			drained = b.drained()
		}
		check(os.Stdin, drained)
	case "undrain":
		b.undrain()
	case "idle":
		fmt.Println(0)
	case "changes":
		fmt.Println(b.changes())
	case "listings":
		fmt.Println(b.read(50*time.Millisecond, "catalog/services", "catalog/nodes"))
	case "snapshots":
		fmt.Println(b.read(time.Second, "snapshot"))
	case "drains":
		fmt.Println(b.drain())
	case "proxies":
		b.proxies(flag.Args()[1:])
	case "crowd":
		b.crowd(flag.Arg(1), flag.Arg(2))
	default:
		log.Fatal("there is no such command")
	}
}

func nodeOf(service, instance int) int { return (3*service + instance) % nodes }
func address(node int) string          { return fmt.Sprintf("127.9.%d.%d", node/250, node%250+1) }

// addresses returns the sorted addresses of a service, without those of the drained nodes.
func addresses(service int, drained []int) []string {
	var all []string
	for i := range 3 {
		if node := nodeOf(service, i); !slices.Contains(drained, node) {
			all = append(all, address(node))
		}
	}
	slices.Sort(all)
	return all
}

func (b bench) zone() {
	fmt.Print("$ORIGIN consul.\n$TTL 0\n@ SOA ns hostmaster 1 3600 600 86400 0\n@ NS ns\nns A 127.0.0.1\n")
	for s := range b.services {
		for _, a := range addresses(s, nil) {
			fmt.Printf("s%d.service A %s\n", s, a)
		}
	}
}

func instance(service, i, port int) json.RawMessage {
	return fmt.Appendf(nil, `{"Service": {"Verb": "set", "Node": "n%d", "Service": {"Service": "s%d", "ID": "s%[2]d", "Port": %d}}}`,
		nodeOf(service, i), service, port)
}

func (b bench) fill() {
	var ops []json.RawMessage
	for n := range nodes {
		ops = append(ops, fmt.Appendf(nil, `{"Node": {"Verb": "set", "Node": {"Node": "n%d", "Address": %q}}}`, n, address(n)))
	}
	for s := range b.services {
		ops = append(ops, instance(s, 0, 80), instance(s, 1, 80), instance(s, 2, 80))
	}
	for some := range slices.Chunk(ops, perTransaction) {
		b.transact(some...)
	}
}

// changes keeps to a schedule, so that all servers that can keep up do the same work.
func (b bench) changes() (done int) {
	began := time.Now()
	for ; time.Since(began) < b.long+b.long/20; done++ {
		due := time.Duration(done) * time.Second / changesPerSecond
		if due >= b.long {
			break
		}
		<-time.After(due - time.Since(began))
		b.transact(instance(rand.IntN(b.services), 0, 1+rand.IntN(9999)))
	}
	return done
}

// read gets the paths again and again, with a pause after each pass.
func (b bench) read(pause time.Duration, paths ...string) (done int) {
	for end := time.Now().Add(b.long); time.Now().Before(end); done++ {
		for _, path := range paths {
			b.call(http.MethodGet, path, nil, io.Discard)
		}
		<-time.After(min(pause, time.Until(end)))
	}
	return done
}

// drained returns one node for every two seconds. They share no service, so each service keeps instances.
func (b bench) drained() (list []int) {
	for i := range max(1, int(b.long/(2*time.Second))) {
		list = append(list, 10*(i+1))
	}
	return list
}

// drain counts the drains that begin in time, and then waits until all have reached the agent's answers.
func (b bench) drain() (done int) {
	end, drained := time.Now().Add(b.long), b.drained()
	for _, node := range drained {
		if time.Now().Before(end) {
			done++
		}
		cmd := exec.Command(b.binary, "drain", "-http-addr="+b.server+":8500", "-yes", "-for=1h", fmt.Sprint("-node=n", node))
		if out, err := cmd.CombinedOutput(); err != nil {
			log.Fatalf("node n%d: %v: %.300s", node, err, out)
		}
		<-time.After(time.Second)
	}
	<-time.After(time.Until(end))
	b.await(drained)
	return done
}

func (b bench) undrain() {
	var text bytes.Buffer
	var drains []struct{ ID string }
	b.call(http.MethodGet, "drains", nil, &text)
	must(json.Unmarshal(text.Bytes(), &drains))
	for _, d := range drains {
		b.call(http.MethodDelete, "drain/"+d.ID, nil, io.Discard)
	}
	b.await(nil)
}

// await waits until the services that the drains touch are answered without exactly the given nodes.
func (b bench) await(without []int) {
	end, drained := time.Now().Add(5*time.Second), b.drained()
	for s := range b.services {
		if len(addresses(s, drained)) == 3 {
			continue
		}
		name, want := fmt.Sprintf("s%d.service.consul.", s), addresses(s, without)
		for {
			reply, err := dns.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), b.agent+":8600")
			must(err)
			if slices.Equal(answered(reply), want) {
				break
			}
			if time.Now().After(end) {
				log.Fatalf("%s answers %s with %v, want %v", b.agent, name, answered(reply), want)
			}
			<-time.After(20 * time.Millisecond)
		}
	}
}

// check reads the replies that gen -o has kept. A drain may or may not have reached each of them.
func check(in io.Reader, drained []int) {
	rest, err := io.ReadAll(in)
	must(err)
	if len(rest) == 0 {
		log.Fatal("there are no replies")
	}
	for len(rest) > 0 {
		end := 2 + int(binary.BigEndian.Uint16(rest))
		reply := new(dns.Msg)
		must(reply.Unpack(rest[2:end]))
		rest = rest[end:]
		if reply.Rcode != dns.RcodeSuccess || len(reply.Question) != 1 {
			log.Fatalf("a query has failed:\n%v", reply)
		}
		var s int
		_, err := fmt.Sscanf(reply.Question[0].Name, "s%d.service.consul.", &s)
		must(err)
		if got := answered(reply); !slices.Equal(got, addresses(s, nil)) && !slices.Equal(got, addresses(s, drained)) {
			log.Fatalf("%s is answered with %v, want %v", reply.Question[0].Name, got, addresses(s, nil))
		}
	}
}

func answered(reply *dns.Msg) (all []string) {
	for _, record := range reply.Answer {
		all = append(all, dns.Field(record, 1))
	}
	slices.Sort(all)
	return all
}

func (b bench) transact(ops ...json.RawMessage) {
	body, err := json.Marshal(ops)
	must(err)
	b.call(http.MethodPut, "txn", body, io.Discard)
}

func (b bench) call(method, path string, body []byte, out io.Writer) {
	req, err := http.NewRequest(method, "http://"+b.server+":8500/v1/"+path, bytes.NewReader(body))
	must(err)
	req.Header.Set("X-Consul-Token", os.Getenv("CONSUL_HTTP_TOKEN"))
	req.Header.Set("Accept-Encoding", "identity") // Go's default would add the cost of gzip to each load.
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	must(err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(resp.Body) // the status is the failure
		log.Fatalf("%s %s: %s: %.300s", method, path, resp.Status, text)
	}
	_, err = io.Copy(out, resp.Body)
	must(err)
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
