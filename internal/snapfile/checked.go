package snapfile

import (
	"errors"
	"io"
	"sync"
)

// checkedPiece is the size of the pieces that CheckedReader reads and holds back.
const checkedPiece = 64 << 10

// CheckedReader is a reader that verifies an archive as it streams through. It withholds the last bytes
// until the whole archive has passed Verify, so a corrupt archive is never delivered in full.
type CheckedReader struct {
	src    io.Reader
	copies *io.PipeWriter // feeds Verify a copy of everything read from src
	verify sync.WaitGroup
	result error // Verify's error; valid after verify.Wait

	ready []byte // bytes released for Read to return
	at    int    // read offset in ready
	held  []byte // the piece after ready, held back until more follows or the archive is verified
	end   error  // returned once ready is drained
}

// NewChecked returns a reader that verifies the archive in src. The caller must close it.
func NewChecked(src io.Reader) *CheckedReader {
	in, copies := io.Pipe()
	c := &CheckedReader{src: src, copies: copies}
	c.verify.Go(func() {
		_, c.result = Verify(in)
		_ = in.CloseWithError(c.result) // always nil
	})
	return c
}

// Read implements io.Reader. If the archive is corrupt, it returns the verification error.
func (c *CheckedReader) Read(p []byte) (int, error) {
	for c.at == len(c.ready) {
		if c.end != nil {
			return 0, c.end
		}
		c.fill()
	}
	n := copy(p, c.ready[c.at:])
	c.at += n
	return n, nil
}

// fill releases the held piece to Read and reads the next one, reusing the drained buffer.
func (c *CheckedReader) fill() {
	next := c.ready
	if next == nil {
		next = make([]byte, checkedPiece)
	}
	n, err := io.ReadFull(c.src, next[:checkedPiece])
	next = next[:n]
	c.ready, c.at, c.held = c.held, 0, next
	if _, failed := c.copies.Write(next); failed != nil { // Verify has found damage
		c.verify.Wait()
		c.end = c.result
		return
	}
	switch {
	case err == nil:
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		_ = c.copies.Close() // always nil
		c.verify.Wait()
		if c.end = c.result; c.end == nil {
			c.ready, c.end = append(c.ready, c.held...), io.EOF
		}
	default:
		c.end = err
	}
}

// Close ends the verification. It does not close the source.
func (c *CheckedReader) Close() error {
	_ = c.copies.CloseWithError(io.ErrClosedPipe) // always nil
	c.verify.Wait()
	return nil
}
