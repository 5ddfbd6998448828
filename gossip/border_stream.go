package gossip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
)

var (
	errBranchBusy = errors.New("the branch has too many open gossip streams; the exchange will be retried later")
	errBorder     = errors.New("the gossip message may not cross the link with a branch: compare the versions of both servers")
)

// borderConn makes a stream on a link look like an encrypted gossip stream.
// The link carries one message in each direction, with a four-byte length prefix.
type borderConn struct {
	net.Conn
	border *Border
	peer   Neighbor
	// Only the dialer's data starts with the pool's label, so one of these fields is empty.
	readLabel, writeLabel []byte

	in  *bytes.Reader // nil until the first Read
	out []byte        // the incomplete frame
}

// Dialed wraps a gossip stream that this server has opened on a link.
func (b *Border) Dialed(to Neighbor, c net.Conn) net.Conn {
	return &borderConn{Conn: c, border: b, peer: to, writeLabel: b.keys.header}
}

// Accepted wraps a gossip stream that the other end of a link has opened.
func (b *Border) Accepted(from Neighbor, c net.Conn) net.Conn {
	return &borderConn{Conn: c, border: b, peer: from, readLabel: b.keys.header}
}

func (c *borderConn) Read(p []byte) (int, error) {
	if c.in == nil {
		frame, err := c.receive()
		c.in = bytes.NewReader(frame)
		if err != nil {
			return 0, err
		}
	}
	if c.in.Len() > 0 {
		return c.in.Read(p)
	}
	// Wait for the end of the stream: a server that forwards it would drop the reply after an early io.EOF.
	if _, err := c.Conn.Read(make([]byte, 1)); err != nil {
		return 0, err
	}
	return 0, errBorder
}

// receive reads the message from the link, and returns it in the form that the pool expects.
func (c *borderConn) receive() ([]byte, error) {
	f := c.border.filter(c.peer.Datacenter)
	if f != nil {
		select {
		case f.reading <- struct{}{}:
			defer func() { <-f.reading }()
		default:
			return nil, errBranchBusy
		}
	}
	var size uint32
	if err := binary.Read(c.Conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size == 0 || size > maxStream {
		return nil, errBorder
	}
	var body bytes.Buffer
	if _, err := io.CopyN(&body, c.Conn, int64(size)); err != nil {
		return nil, err
	}
	msg, v := body.Bytes(), c.border.keys
	if f != nil {
		msg = f.importStream(c.peer, msg)
	}
	if msg == nil {
		return nil, errBorder
	}
	frame, err := encryptFrame(v.keys.GetPrimaryKey(), msg, v.label)
	return slices.Concat(c.readLabel, frame), err
}

// Write collects a frame, which arrives in pieces if it is forwarded, and then sends its message.
func (c *borderConn) Write(p []byte) (int, error) {
	c.out = append(c.out, p...)
	if len(c.out) < len(c.writeLabel)+frameHead {
		return len(p), nil
	}
	frame, v := c.out[len(c.writeLabel):], c.border.keys
	size := binary.BigEndian.Uint32(frame[1:])
	if frame[0] != encryptedFrame || size > maxStream {
		return 0, errPlainStream
	}
	if len(frame) < frameHead+int(size) {
		return len(p), nil
	}
	c.out = nil
	msg, err := decryptFrame(v.keys.GetKeys(), frame, v.label)
	if err != nil {
		return 0, err
	}
	if !exportsStream(msg) {
		return 0, errBorder
	}
	if _, err := c.Conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(msg))), msg...)); err != nil {
		return 0, err
	}
	return len(p), nil
}
