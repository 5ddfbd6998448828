package mesh

import (
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"
)

// TestVanishedPeer drops all packets between the proxies, without a reset, while requests are under way.
// It logs how long each takes to be reset, which should be less than 15s.
func TestVanishedPeer(t *testing.T) {
	listen(t, "127.0.0.1:7000", echo('a'))
	newAgent(t, 1, service("db", 7000))
	machine := newAgent(t, 2, caller("db"))
	reaches(t, byPort, 'a')
	requests := map[string]int{"waiting for the answer": 0, "sending a short request": 100, "sending a long request": 64 << 20}
	conns := map[string]net.Conn{}
	for name := range requests {
		c, _, err := greeted(byPort)
		conns[name] = must(c, err)
		defer c.Close()
	}
	must(run("nft", `add table ip cut { chain in { type filter hook input priority 0;
		ip daddr 127.0.0.1 tcp dport 21000-21255 drop; ip saddr 127.0.0.1 tcp sport 21000-21255 drop; }; }`))
	defer run("nft", "delete table ip cut")
	began := time.Now()
	var wg sync.WaitGroup
	for name, c := range conns {
		wg.Go(func() {
			_ = c.SetDeadline(began.Add(45 * time.Second)) // before the kernel's defaults would end it
			_, err := c.Write(make([]byte, requests[name]))
			if err == nil {
				_, err = c.Read(make([]byte, 1))
			}
			t.Logf("%s: ended after %v", name, time.Since(began).Round(100*time.Millisecond))
			if !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("%s: %v, want a reset", name, err)
			}
		})
	}
	wg.Wait()
	machine.logs(t, "has vanished")
}

// TestSlowReceiver has both programs stop reading, so that the proxies see closed windows in both directions.
func TestSlowReceiver(t *testing.T) {
	const bytes = 64 << 20
	resume := make(chan struct{})
	talk := func(c net.Conn) (int64, error) {
		sent := make(chan error, 1)
		go func() {
			_, err := c.Write(make([]byte, bytes))
			sent <- errors.Join(err, c.(*net.TCPConn).CloseWrite())
		}()
		<-resume
		n, err := io.Copy(io.Discard, c)
		return n, errors.Join(err, <-sent)
	}
	received := make(chan int64, 1)
	listen(t, "127.0.0.1:7000", echo('a'))
	listen(t, "127.0.0.1:7001", func(c net.Conn) { n, _ := talk(c); received <- n })
	newAgent(t, 1, service("db", 7000), service("slow", 7001))
	newAgent(t, 2, caller("db", "slow"))
	reaches(t, byPort, 'a')
	c := must(net.Dial("tcp", "127.0.0.1:9001"))
	defer c.Close()
	pause := time.Duration(size(40, 300)) * time.Second
	_ = c.SetDeadline(time.Now().Add(pause + time.Minute))
	time.AfterFunc(pause, func() { close(resume) })
	if n, err := talk(c); n != bytes || err != nil {
		t.Fatalf("the caller has received %d bytes: %v", n, err)
	}
	if n := <-received; n != bytes {
		t.Errorf("the program has received %d bytes", n)
	}
}
