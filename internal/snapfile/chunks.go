package snapfile

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
)

const (
	chunkSize = 64 << 10 // large enough to amortize the CRC, small enough to buffer
	maxChunk  = 1 << 20  // larger chunks are rejected before allocating a buffer
)

// castagnoli is the table for CRC32C (RFC 3720), which is hardware-accelerated.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ChunkWriter frames a byte stream as little-endian chunks:
//
//	length uint32, CRC32C of the payload uint32, payload
//
// The stream ends with a zero-length chunk followed by the SHA-256 of all payloads. A reader can
// therefore verify each chunk before using it, and can detect truncation.
type ChunkWriter struct {
	out *bufio.Writer // batches small writes into full chunks
	w   io.Writer
	sum hash.Hash
}

// NewChunkWriter returns a ChunkWriter that writes to w. Call Close to complete the stream.
func NewChunkWriter(w io.Writer) *ChunkWriter {
	c := &ChunkWriter{w: w, sum: sha256.New()}
	c.out = bufio.NewWriterSize(chunksTo{c}, chunkSize)
	return c
}

func (c *ChunkWriter) Write(p []byte) (int, error) { return c.out.Write(p) }

// Close writes the final chunk. It does not close the underlying writer.
func (c *ChunkWriter) Close() error {
	if err := c.out.Flush(); err != nil {
		return err
	}
	var head [8]byte
	if _, err := c.w.Write(head[:]); err != nil {
		return err
	}
	_, err := c.w.Write(c.sum.Sum(nil))
	return err
}

// chunksTo writes each write as one or more chunks.
type chunksTo struct{ c *ChunkWriter }

func (t chunksTo) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		chunk := rest[:min(len(rest), chunkSize)]
		rest = rest[len(chunk):]
		if err := t.chunk(chunk); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (t chunksTo) chunk(p []byte) error {
	var head [8]byte
	binary.LittleEndian.PutUint32(head[0:], uint32(len(p)))
	binary.LittleEndian.PutUint32(head[4:], crc32.Checksum(p, castagnoli))
	t.c.sum.Write(p)
	if _, err := t.c.w.Write(head[:]); err != nil {
		return err
	}
	_, err := t.c.w.Write(p)
	return err
}

// ChunkReader reads the output of a ChunkWriter. It returns io.EOF only if the stream is complete
// and has no trailing bytes.
type ChunkReader struct {
	r    io.Reader
	sum  hash.Hash // nil if the SHA-256 has already been verified
	room []byte    // buffer for the current chunk
	left []byte    // unread part of room
	done bool
}

// NewChunkReader returns a ChunkReader that verifies each chunk of r and the final SHA-256.
func NewChunkReader(r io.Reader) *ChunkReader {
	return &ChunkReader{r: bufio.NewReaderSize(r, chunkSize), sum: sha256.New()}
}

// NewCheckedChunkReader is like NewChunkReader for data whose SHA-256 has just been verified.
// It checks each chunk's CRC but skips the SHA-256, which saves a quarter of the work.
func NewCheckedChunkReader(r io.Reader) *ChunkReader {
	return &ChunkReader{r: bufio.NewReaderSize(r, chunkSize)}
}

func (c *ChunkReader) Read(p []byte) (int, error) {
	for len(c.left) == 0 {
		if c.done {
			return 0, io.EOF
		}
		if err := c.next(); err != nil {
			return 0, err
		}
	}
	n := copy(p, c.left)
	c.left = c.left[n:]
	return n, nil
}

func (c *ChunkReader) next() error {
	var head [8]byte
	if _, err := io.ReadFull(c.r, head[:]); err != nil {
		return cut(err)
	}
	size, sum := binary.LittleEndian.Uint32(head[0:]), binary.LittleEndian.Uint32(head[4:])
	if size == 0 {
		return c.end(sum)
	}
	if size > maxChunk {
		return fmt.Errorf("the snapshot has a chunk with the impossible length of %d bytes: it is damaged, use another one", size)
	}
	if uint32(cap(c.room)) < size {
		c.room = make([]byte, size)
	}
	chunk := c.room[:size]
	if _, err := io.ReadFull(c.r, chunk); err != nil {
		return cut(err)
	}
	if crc32.Checksum(chunk, castagnoli) != sum {
		return errors.New("the checksum of a chunk in the snapshot is wrong: it is damaged, use another one")
	}
	if c.sum != nil {
		c.sum.Write(chunk)
	}
	c.left = chunk
	return nil
}

func (c *ChunkReader) end(crc uint32) error {
	var sum [sha256.Size]byte
	if _, err := io.ReadFull(c.r, sum[:]); err != nil {
		return cut(err)
	}
	if crc != 0 || (c.sum != nil && !bytes.Equal(sum[:], c.sum.Sum(nil))) {
		return errors.New("the checksum of the snapshot is wrong: it is damaged, use another one")
	}
	if n, err := c.r.Read(make([]byte, 1)); n != 0 || !errors.Is(err, io.EOF) {
		return or(err, errTail)
	}
	c.done = true
	return nil
}

// cut converts an early EOF to a truncation error, since decoders treat io.EOF as success.
func cut(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("the snapshot is cut short (use another one): %w", io.ErrUnexpectedEOF)
	}
	return err
}
