//go:build linux

package operations

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// A mark is a text that a right reply has a number of times. The zero value accepts every reply.
type mark struct {
	text  string
	times int // 0 means at least once
}

func has(text string) mark { return mark{text: text} }

// stored is the reply to most writes.
var stored = mark{"true", 1}

func (m mark) check(reply string) error {
	if got := strings.Count(reply, m.text); got == 0 || (m.times > 0 && got != m.times) {
		return fmt.Errorf("the reply has %q %d times, want %d: %.200q", m.text, got, max(m.times, 1), reply)
	}
	return nil
}

// try sends a request, and returns an error unless the reply has the status 200 and the marks. A path may begin with a port.
func (a *agent) try(ctx context.Context, method, path, body string, want ...mark) (string, http.Header, error) {
	if !strings.HasPrefix(path, ":") {
		path = ":8500" + path
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+a.Addr+path, strings.NewReader(body))
	if err != nil {
		return "", nil, err
	}
	if a.token != "" {
		req.Header.Set("X-Consul-Token", a.token)
	}
	res, err := a.lab.client.Do(req)
	if err != nil {
		return "", nil, err
	}
	defer res.Body.Close()
	var text strings.Builder
	if _, err = io.Copy(&text, res.Body); err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %.200q", res.Status, &text)
	}
	for i := 0; err == nil && i < len(want); i++ {
		err = want[i].check(text.String())
	}
	if err != nil {
		err = fmt.Errorf("%s %s at %s: %w", method, path, a.name, err)
	}
	return text.String(), res.Header, err
}

func (a *agent) call(method, path, body string, want ...mark) string {
	ctx, cancel := context.WithTimeout(a.lab.t.Context(), 2*time.Minute)
	defer cancel()
	text, _, err := a.try(ctx, method, path, body, want...)
	a.lab.check(err)
	return text
}

func (a *agent) get(path string, want ...mark) string {
	return a.call(http.MethodGet, path, "", want...)
}

func (a *agent) put(path, body string, want ...mark) string {
	return a.call(http.MethodPut, path, body, want...)
}

func (a *agent) delete(path string, want ...mark) { a.call(http.MethodDelete, path, "", want...) }

// created holds the identifiers in the reply that creates an object.
type created struct{ ID, SecretID string }

func (a *agent) create(method, path, body string) (c created) {
	a.lab.check(json.Unmarshal([]byte(a.call(method, path, body, has(`ID":"`))), &c))
	return c
}

// as returns the same agent for requests with another token.
func (a *agent) as(token string) *agent {
	other := *a
	other.token = token
	return &other
}

// getter returns an operation that reads a path with eight clients.
func (a *agent) getter(name string, n int, path string, want mark) operation {
	return a.lab.timed(name, n, 8, func(int) { a.get(path, want) })
}

// wakeUp returns an operation that makes a change and awaits the blocking queries for it. Its cost includes their next queries. change
// returns the mark of the new reply.
func (a *agent) wakeUp(name string, watchers int, path string, change func(i int) mark) operation {
	l, replies := a.lab, make(chan string, watchers)
	watch := func(index string) {
		for {
			text, header, err := a.try(l.t.Context(), http.MethodGet, path+"?wait=10m&index="+index, "")
			l.check(err)
			select {
			case replies <- text:
			case <-l.t.Context().Done():
			}
			if err != nil {
				return
			}
			index = header.Get("X-Consul-Index")
		}
	}
	o := l.timed(name, 5, 1, func(i int) {
		want := change(i + 1)
		for range watchers {
			l.check(want.check(<-replies))
		}
		l.pause(50 * time.Millisecond)
	})
	warmUp := o.begin
	o.begin = func() {
		a.await(http.MethodGet, path, "", change(0))
		_, header, err := a.try(l.t.Context(), http.MethodGet, path, "")
		l.check(err)
		for range watchers {
			l.helpers.Go(func() { watch(header.Get("X-Consul-Index")) })
		}
		l.pause(time.Second)
		warmUp()
	}
	return o
}

// lookup sends one DNS query over a new socket. The answer must have the mark in the text form of its records.
func (a *agent) lookup(network, name string, qtype uint16, want mark) {
	client := &dns.Client{Net: network, Timeout: 10 * time.Second}
	reply, _, err := client.ExchangeContext(a.lab.t.Context(), new(dns.Msg).SetQuestion(name+".", qtype).SetEdns0(1232, false), a.Addr+":8600")
	if err == nil {
		err = want.check(fmt.Sprint(reply.Answer))
	}
	if err != nil {
		a.lab.check(fmt.Errorf("%s at %s: %w", name, a.name, err))
	}
}

const outsideAddress = "192.0.2.1"

// startRecursor starts a name server that answers every query with outsideAddress, and returns its address.
func (l *lab) startRecursor() string {
	conn, err := net.ListenPacket("udp", l.address(53)+":0")
	if err != nil {
		l.t.Fatal(err)
	}
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply, header := new(dns.Msg).SetReply(query), dns.RR_Header{Name: query.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: 256}
		reply.RecursionAvailable, reply.Answer = true, []dns.RR{&dns.A{Hdr: header, A: net.ParseIP(outsideAddress)}}
		l.check(w.WriteMsg(reply))
	})}
	context.AfterFunc(l.t.Context(), func() { _ = conn.Close() }) // ends the server
	l.helpers.Go(func() { l.check(server.ActivateAndServe()) })
	return conn.LocalAddr().String()
}
