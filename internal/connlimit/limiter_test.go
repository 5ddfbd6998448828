package connlimit_test

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"consul.internal/internal/connlimit"
	"consul.internal/internal/fault"
)

func TestLimit(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	refused := make(chan netip.Addr, 1)
	l := connlimit.Limit(inner, connlimit.Limits{PerAddress: 1}, func(a netip.Addr) { refused <- a })
	accepted := make(chan net.Conn)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				close(accepted)
				return
			}
			accepted <- c
		}
	}()
	first := dial(t, l)
	server := <-accepted
	second := dial(t, l)
	if a := <-refused; a != netip.MustParseAddr("127.0.0.1") {
		t.Errorf("refused %v", a)
	}
	if _, err := second.Read(make([]byte, 1)); err == nil {
		t.Error("the second connection was served")
	}
	if err := server.Close(); err != nil {
		t.Error(err)
	}
	if _, err := first.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("read after close: %v", err)
	}
	_ = server.Close() // closing twice must not free two places
	dial(t, l)
	<-accepted
	dial(t, l)
	<-refused
	_ = l.Close()
	if _, open := <-accepted; open {
		t.Error("a connection after Close")
	}
}

func dial(t *testing.T, l net.Listener) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// pipeListener accepts the connections that tests send to conns.
type pipeListener struct {
	net.Listener
	conns chan net.Conn
}

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

// TestReplace checks that at the limit a new connection replaces the one that has been
// idle longest, and never a busy one.
func TestReplace(t *testing.T) {
	refusals := 0
	d := connlimit.New(connlimit.Limits{Total: 2, Replace: true}, func(c net.Conn, r connlimit.Refusal) {
		if refusals++; !r.Total || r.Limit != 2 {
			t.Errorf("the refusal is %+v, want one for the total of 2", r)
		}
		_ = c.Close()
	})
	in := pipeListener{conns: make(chan net.Conn, 1)}
	l := d.Listen(in)
	come := func() (far net.Conn, near *connlimit.Conn) {
		far, end := net.Pipe()
		t.Cleanup(func() { _ = far.Close() })
		in.conns <- end
		c, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		return far, connlimit.ConnOf(c)
	}
	open := func(far net.Conn) bool {
		_ = far.SetReadDeadline(time.Now())
		_, err := far.Read(make([]byte, 1))
		return !errors.Is(err, io.EOF)
	}
	first, a := come()
	second, b := come()
	a.Busy()
	third, c := come() // replaces the second
	if !open(first) || open(second) || !open(third) {
		t.Fatalf("open: %v %v %v", open(first), open(second), open(third))
	}
	_ = b.Close() // its place is already taken
	a.Idle()
	fourth, e := come() // replaces the third, which has been idle longer than the first
	if !open(first) || open(third) || !open(fourth) {
		t.Fatalf("open: %v %v %v", open(first), open(third), open(fourth))
	}
	_ = c.Close()
	a.Busy()
	e.Busy()
	let := make(chan net.Conn)
	go func() {
		in, err := l.Accept()
		if err != nil {
			t.Error(err)
		}
		let <- in
	}()
	far, end := net.Pipe()
	in.conns <- end
	if _, err := far.Read(make([]byte, 1)); err != io.EOF || refusals != 1 {
		t.Errorf("a new connection while all others are busy: %v, %d refused", err, refusals)
	}
	_ = a.Close()
	_, end = net.Pipe()
	in.conns <- end
	_ = (<-let).Close()
}

// TestWaitingBytes checks that idle connections share a limit for buffered bytes, and
// that connections which send little can still read at the limit.
func TestWaitingBytes(t *testing.T) {
	d := connlimit.New(connlimit.Limits{WaitingBytes: 20 << 10}, nil)
	in := pipeListener{conns: make(chan net.Conn, 1)}
	l := d.Listen(in)
	read := func(n int) (*connlimit.Conn, error) {
		far, end := net.Pipe()
		t.Cleanup(func() { _ = far.Close() })
		in.conns <- end
		c, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = far.Write(make([]byte, n)) }() // ends when the test closes its pipes
		_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{io.LimitReader(c, int64(n))}, make([]byte, 1<<10))
		return connlimit.ConnOf(c), err
	}
	big, err := read(15 << 10)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := read(15 << 10); !errors.Is(err, fault.RateLimited) {
		t.Errorf("past the limit: %v", err)
	}
	if _, err := read(4 << 10); err != nil {
		t.Errorf("a connection that sends little: %v", err)
	}
	big.Busy()
	if _, err := read(9 << 10); err != nil && !errors.Is(err, fault.RateLimited) {
		t.Errorf("after a connection became busy: %v", err)
	}
}

// from is a connection with a given remote address.
type from struct {
	net.Conn
	addr net.Addr
}

func (c from) RemoteAddr() net.Addr { return c.addr }

// TestReplaceFairly checks that at the limit a new connection replaces one of an
// address that has more connections, and never one of its own address.
func TestReplaceFairly(t *testing.T) {
	const total, few = 40, 8
	refused, let := make(chan net.Conn), make(chan net.Conn)
	d := connlimit.New(connlimit.Limits{Total: total, Replace: true}, func(c net.Conn, _ connlimit.Refusal) { refused <- c })
	in := pipeListener{conns: make(chan net.Conn)}
	l := d.Listen(in)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(in.conns)
	wg.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			let <- c
		}
	})
	// crowd opens n connections from an address and returns how many were accepted.
	crowd := func(addr string, n int) (came int) {
		for range n {
			_, end := net.Pipe()
			in.conns <- from{end, &net.TCPAddr{IP: net.ParseIP(addr), Port: 1}}
			select {
			case <-let:
				came++
			case <-refused:
			}
		}
		return came
	}
	if n := crowd("192.0.2.1", 100); n != total {
		t.Errorf("%d connections of one address were accepted", n)
	}
	if n := crowd("192.0.2.2", 100); n < total/2-1 || n > total/2+1 {
		t.Errorf("%d connections of a second address were accepted, the limit for all is %d", n, total)
	}
	if n := crowd("192.0.2.1", 100); n > 2 {
		t.Errorf("%d more connections of the first address were accepted", n)
	}
	if n := crowd("192.0.2.3", 3); n != 3 {
		t.Errorf("%d of 3 connections of a third address were accepted", n)
	}
	// Busy connections do not count towards the share of their address.
	for range 2 * few {
		_, end := net.Pipe()
		in.conns <- from{end, &net.TCPAddr{IP: net.ParseIP("192.0.2.4"), Port: 1}}
		select {
		case c := <-let:
			connlimit.ConnOf(c).Busy()
		case <-refused:
			t.Error("a connection was refused although its address has only busy ones")
		}
	}
}
