package observe

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"consul.internal/internal/fault"
)

// Constants for bidirectional Frame Streams, the protocol that dnstap uses over a Unix socket.
// After a handshake on the content type, each frame is prefixed with its length. A length of 0
// introduces a control frame.
const (
	controlAccept = 1
	controlStart  = 2
	controlStop   = 3
	controlReady  = 4
	controlFinish = 5

	fieldContentType = 1
	contentType      = "protobuf:dnstap.Dnstap"
	// maxControl limits the length of a control frame, which lists at most a few content types.
	maxControl = 4096
	// tapTimeout bounds each dial, handshake or write to the receiver, which runs locally.
	tapTimeout = 5 * time.Second
	// finishTimeout is how long a closing stream waits for the receiver to confirm.
	finishTimeout = time.Second
)

// frames is an established Frame Streams connection.
type frames struct {
	c net.Conn
	w *bufio.Writer
}

func control(kind uint32, typed bool) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 8, 64), kind)
	if typed {
		b = binary.BigEndian.AppendUint32(b, fieldContentType)
		b = binary.BigEndian.AppendUint32(b, uint32(len(contentType)))
		b = append(b, contentType...)
	}
	binary.BigEndian.PutUint32(b[4:], uint32(len(b)-8))
	return b
}

// handshake performs the Frame Streams handshake on c and returns the started stream.
func handshake(c net.Conn) (*frames, error) {
	if err := c.SetDeadline(time.Now().Add(tapTimeout)); err != nil {
		return nil, err
	}
	if _, err := c.Write(control(controlReady, true)); err != nil {
		return nil, err
	}
	kind, body, err := readControl(c)
	if err != nil {
		return nil, fmt.Errorf("the program that listens on dns_config.dnstap.socket does not support Frame Streams: %w", err)
	}
	if kind != controlAccept || (len(body) > 0 && !bytes.Contains(body, []byte(contentType))) {
		return nil, fault.Newf(fault.Unavailable, "the program that listens on dns_config.dnstap.socket does not accept dnstap messages")
	}
	_, err = c.Write(control(controlStart, true))
	return &frames{c, bufio.NewWriterSize(c, 64<<10)}, err // about 200 frames in one write
}

func readControl(r io.Reader) (kind uint32, body []byte, err error) {
	var head [12]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	n := binary.BigEndian.Uint32(head[4:])
	if binary.BigEndian.Uint32(head[:]) != 0 || n < 4 || n > maxControl {
		return 0, nil, fault.Newf(fault.Invalid,
			"the dnstap receiver sent %x instead of a Frame Streams control frame: "+
				"check which program listens on dns_config.dnstap.socket", head)
	}
	body = make([]byte, n-4)
	_, err = io.ReadFull(r, body)
	return binary.BigEndian.Uint32(head[8:]), body, err
}

// write buffers a frame.
func (f *frames) write(frame []byte) error {
	if f.w.Available() < len(frame)+4 {
		if err := f.flush(); err != nil {
			return err
		}
	}
	var n [4]byte
	binary.BigEndian.PutUint32(n[:], uint32(len(frame)))
	_, _ = f.w.Write(n[:]) // errors are sticky, so the next Write reports any failure
	_, err := f.w.Write(frame)
	return err
}

func (f *frames) flush() error {
	if err := f.c.SetDeadline(time.Now().Add(tapTimeout)); err != nil {
		return err
	}
	return f.w.Flush()
}

// finish sends all buffered frames and closes the stream.
func (f *frames) finish() error {
	defer func() { _ = f.c.Close() }() // nothing is left to send, so the error is irrelevant
	_ = f.c.SetDeadline(time.Now().Add(finishTimeout))
	_, err := f.w.Write(control(controlStop, false))
	if err = errors.Join(err, f.w.Flush()); err != nil {
		return err
	}
	_, _, err = readControl(f.c)
	return err
}
