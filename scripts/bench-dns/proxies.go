//go:build ignore

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	changeInterval = 100 * time.Millisecond
	pollInterval   = 15 * time.Second
	deliveryLimit  = 3 * time.Second
	blockedNames   = 100
)

// A history is the changes of one service. Each change raises the port of its first instance by one.
type history struct {
	written int
	due     atomic.Int64 // the port that was written deliveryLimit ago, which every reader must have
}

// A reader is the connection of a proxy to an agent.
type reader struct {
	address string
	client  *http.Client
}

func newReader(address string) reader {
	return reader{address, &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: blockedNames}}}
}

// get decodes a reply and returns its index. It returns "" once the context has ended.
func (r reader) get(ctx context.Context, path string, reply any) string {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+r.address+"/v1/"+path, nil)
	must(err)
	req.Header.Set("X-Consul-Token", os.Getenv("READER_TOKEN"))
	resp, err := r.client.Do(req)
	if ctx.Err() != nil {
		return ""
	}
	must(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		log.Fatalf("GET %s: %s, %v: %.300s", req.URL, resp.Status, err, text)
	}
	must(json.Unmarshal(text, reply))
	return resp.Header.Get("X-Consul-Index")
}

// port returns the highest port of a service's instances, and the index of the reply.
func (r reader) port(ctx context.Context, service int, query string) (port int64, index string) {
	var entries []struct{ Service struct{ Port int64 } }
	index = r.get(ctx, fmt.Sprint("health/service/s", service, query), &entries)
	if len(entries) != 3 && ctx.Err() == nil {
		log.Fatalf("s%d has %d instances, want 3", service, len(entries))
	}
	for _, e := range entries {
		port = max(port, e.Service.Port)
	}
	return port, index
}

// poll reads the list and then each name, as Traefik does.
func (r reader) poll(ctx context.Context, all []history) {
	var names map[string][]string
	r.get(ctx, "catalog/services", &names)
	for s := range all {
		if _, ok := names[fmt.Sprint("s", s)]; !ok {
			log.Fatalf("the list lacks s%d", s)
		}
		due := all[s].due.Load()
		if got, _ := r.port(ctx, s, ""); got < due {
			log.Fatalf("a poll of s%d gives port %d, want at least %d", s, got, due)
		}
	}
}

// block follows a service until the context ends, as a template does, and returns the latest port.
func (r reader) block(ctx context.Context, wg *sync.WaitGroup, service int) *atomic.Int64 {
	seen := new(atomic.Int64)
	port, index := r.port(ctx, service, "")
	seen.Store(port)
	wg.Go(func() {
		for ctx.Err() == nil {
			port, index = r.port(ctx, service, "?passing&stale&index="+index)
			seen.Store(port)
		}
	})
	return seen
}

// proxies changes services, while one reader polls and one blocks at each address. It prints a line when
// the changes begin, and another when all readers have received them.
func (b bench) proxies(addresses []string) {
	var blockers sync.WaitGroup
	defer blockers.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	all, server := make([]history, b.services), newReader(b.server+":8500")
	for s := range all {
		port, _ := server.port(ctx, s, "")
		all[s].written = int(port)
	}
	var pollers []reader
	blocked := make([][]*atomic.Int64, b.services)
	for i, address := range addresses {
		pollers = append(pollers, newReader(address))
		pollers[i].poll(ctx, all)
		blocker := newReader(address)
		for n := range blockedNames {
			s := (i*blockedNames + n) % b.services
			blocked[s] = append(blocked[s], blocker.block(ctx, &blockers, s))
		}
	}

	fmt.Println("ready")
	began := time.Now()
	var wg sync.WaitGroup
	for i, r := range pollers {
		wg.Go(func() {
			for at := pollInterval * time.Duration(i) / time.Duration(len(pollers)); at < b.long; at += pollInterval {
				<-time.After(at - time.Since(began))
				r.poll(ctx, all)
			}
		})
	}
	changes, deliveries := int(b.long/changeInterval), 0
	for n := range changes {
		<-time.After(time.Duration(n)*changeInterval - time.Since(began))
		s := n * 37 % b.services // spreads the changes over all readers
		all[s].written++
		b.transact(instance(s, 0, all[s].written))
		want := int64(all[s].written)
		deliveries += len(blocked[s])
		wg.Go(func() {
			<-time.After(deliveryLimit)
			all[s].due.Store(want)
			for _, seen := range blocked[s] {
				if got := seen.Load(); got < want {
					log.Fatalf("a blocking reader of s%d has port %d after %v, want %d", s, got, deliveryLimit, want)
				}
			}
		})
	}
	took := time.Since(began)
	wg.Wait()
	for _, r := range pollers {
		r.poll(ctx, all)
	}
	fmt.Printf("%d changes in %.0f s, %d deliveries to blocking readers\n", changes, took.Seconds(), deliveries)
}
