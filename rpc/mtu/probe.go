package mtu

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"time"
)

// FirstByte identifies a connection to the server port as an MTU probe.
const FirstByte byte = 0xc8

// outcome is the result of a probe.
type outcome int

const (
	unconnected outcome = iota // no connection, so nothing is known about the packet size
	stalled                    // the connection was made, and nothing came back
	passed
)

// padding returns the payload of a probe on c: one full segment, and a byte that shows its loss to TCP. More would only fill a narrow
// path, where all servers probe at once after an outage. The payload consists of newlines, which make a proxy or a web server answer
// at once.
func padding(c net.Conn) []byte { return bytes.Repeat([]byte{'\n'}, min(segmentSize(c)+1, maxSize)) }

// Answer serves an MTU probe whose first byte has been read. It replies with full-size segments, and waits until the dialer closes
// the connection. If the server closed first, its small reset packet would pass any path, and the dialer would mistake it for the
// reply. The caller sets a deadline and closes c.
func Answer(c net.Conn) {
	if _, err := c.Write(padding(c)); err == nil {
		_, _ = io.CopyN(io.Discard, c, maxSize) // more than the dialer sends
	}
}

// probe tests whether packets of the given size pass in both directions; 0 leaves the size to the kernel. Any response shows that
// the first packet has arrived. Closing the connection counts as a response, because that is how other programs react.
func (d *Dialer) probe(ctx context.Context, addr string, size int) outcome {
	began := time.Now()
	dialing, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	c, err := d.sockets.dial(dialing, addr, size)
	if err != nil {
		return unconnected
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // otherwise the kernel retransmits the lost packets for minutes
	}
	err = c.SetDeadline(time.Now().Add(answerTimeout + 2*time.Since(began)))
	if data := padding(c); err == nil {
		data[0] = FirstByte
		if _, err = c.Write(data); err == nil {
			_, err = c.Read(data[:1])
		}
	}
	switch {
	case ctx.Err() != nil:
		return unconnected
	case errors.Is(err, os.ErrDeadlineExceeded):
		return stalled
	}
	return passed
}
