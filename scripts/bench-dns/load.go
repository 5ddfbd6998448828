//go:build ignore

// Command load writes the catalog of the part "proxies", runs its readers, and checks the answers.
//
//	load [flags] zone | fill | check | proxies ADDRESS... | crowd COUNT RIGHTS
package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/miekg/dns"
)

const (
	nodes          = 2000
	perTransaction = 64
)

// A bench is what the flags say.
type bench struct {
	server, agent string
	long          time.Duration
	services      int
}

func main() {
	var b bench
	flag.StringVar(&b.server, "server", "", "address of the server")
	flag.StringVar(&b.agent, "agent", "", "address of the agent at which the crowd reads")
	flag.DurationVar(&b.long, "for", 0, "how long a load lasts")
	flag.IntVar(&b.services, "services", 20000, "number of services")
	flag.Parse()
	log.SetFlags(0)
	log.SetPrefix("load " + flag.Arg(0) + ": ")
	switch flag.Arg(0) {
	case "zone":
		b.zone()
	case "fill":
		b.fill()
	case "check":
		check(os.Stdin)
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

// addresses returns the sorted addresses of a service.
func addresses(service int) []string {
	var all []string
	for i := range 3 {
		all = append(all, address(nodeOf(service, i)))
	}
	slices.Sort(all)
	return all
}

func (b bench) zone() {
	fmt.Print("$ORIGIN consul.\n$TTL 0\n@ SOA ns hostmaster 1 3600 600 86400 0\n@ NS ns\nns A 127.0.0.1\n")
	for s := range b.services {
		for _, a := range addresses(s) {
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

// check reads the replies that gen -o has kept.
func check(in io.Reader) {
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
		if got := answered(reply); !slices.Equal(got, addresses(s)) {
			log.Fatalf("%s is answered with %v, want %v", reply.Question[0].Name, got, addresses(s))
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
