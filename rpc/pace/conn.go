package pace

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"consul.internal/internal/notify"
)

// A Conn sends frames with a header of two bytes. The header is the length of the data that follows, plus markFlag if the receiver
// must echo the frame. A header of 0 is an echo.
const (
	headerSize = 2
	markFlag   = 1 << 15
)

const (
	// patience is how long a piece waits for the window. Echoes are read together with the data, so a writer that waited forever
	// could block a reader that waits for that writer.
	patience = 2 * time.Second
	// maxFlying is the number of bytes in flight at which the peer counts as broken.
	maxFlying = 2 * maxWindow
)

var (
	errEcho   = errors.New("the other server has acknowledged data that was not sent")
	errNoEcho = errors.New("the other server acknowledges no data")
)

// Conn is a connection whose writes are limited by a Window. Both ends must use it, and must keep reading.
type Conn struct {
	net.Conn
	echoed chan struct{} // wakes the writer; capacity 1
	closed chan struct{}
	wg     sync.WaitGroup // tracks sendEchoes

	left   int // unread bytes of the current frame; used only by Read
	marked bool
	header [headerSize]byte

	writing sync.Mutex // held during a Write
	frame   []byte

	mu      sync.Mutex
	window  Window
	owed    int // echoes to send
	echoing bool
	ended   bool
}

// NewConn wraps c, whose Write must be atomic.
func NewConn(c net.Conn) *Conn {
	return &Conn{Conn: c, echoed: make(chan struct{}, 1), closed: make(chan struct{})}
}

// Write sends p in pieces, and waits for the window before each.
func (c *Conn) Write(p []byte) (written int, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	for written < len(p) {
		piece := p[written:min(written+Piece, len(p))]
		header, err := c.admit(len(piece))
		if err != nil {
			return written, err
		}
		c.frame = append(binary.BigEndian.AppendUint16(c.frame[:0], header), piece...)
		if _, err := c.Conn.Write(c.frame); err != nil {
			return written, err
		}
		written += len(piece)
	}
	return written, nil
}

// admit waits until a piece of n bytes may be sent, and returns its header.
func (c *Conn) admit(n int) (header uint16, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.window.Open() {
		timer := time.NewTimer(patience)
		defer timer.Stop()
		for waiting := true; waiting && !c.window.Open(); {
			c.mu.Unlock()
			select {
			case <-c.echoed:
			case <-c.closed:
				waiting = false
			case <-timer.C:
				waiting = false
			}
			c.mu.Lock()
		}
	}
	if c.window.flying > maxFlying {
		return 0, errNoEcho
	}
	if c.window.Sent(n) {
		return uint16(n) | markFlag, nil
	}
	return uint16(n), nil
}

// Read reads the data of the next frame, and handles the echoes before it. A Conn cannot be read after an error.
func (c *Conn) Read(p []byte) (int, error) {
	for c.left == 0 {
		if _, err := io.ReadFull(c.Conn, c.header[:]); err != nil {
			return 0, err
		}
		header := binary.BigEndian.Uint16(c.header[:])
		c.left, c.marked = int(header&^markFlag), header&markFlag != 0
		if c.left == 0 && !c.noteEcho() {
			return 0, errEcho
		}
	}
	n, err := c.Conn.Read(p[:min(len(p), c.left)])
	if c.left -= n; c.left == 0 && c.marked {
		c.oweEcho()
	}
	return n, err
}

func (c *Conn) noteEcho() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	notify.Signal(c.echoed)
	return c.window.Echoed()
}

// oweEcho has another goroutine send an echo. If the reader did that, both readers could block on full socket buffers.
func (c *Conn) oweEcho() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.owed++
	if !c.echoing && !c.ended {
		c.echoing = true
		c.wg.Go(c.sendEchoes)
	}
}

func (c *Conn) sendEchoes() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.owed > 0 {
		n := min(c.owed, maxFlying/Piece)
		c.owed -= n
		c.mu.Unlock()
		_, _ = c.Conn.Write(make([]byte, n*headerSize)) // if it fails, the next read fails too
		c.mu.Lock()
	}
	c.echoing = false
}

// Close closes the connection, and ends a Write that waits for the window.
func (c *Conn) Close() error {
	c.mu.Lock()
	if !c.ended {
		c.ended = true
		close(c.closed)
	}
	c.mu.Unlock()
	err := c.Conn.Close()
	c.wg.Wait()
	return err
}
