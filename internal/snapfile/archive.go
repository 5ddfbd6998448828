package snapfile

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"consul.internal/internal/fault"
)

// Meta describes a snapshot.
type Meta struct {
	Version int    // archive format version
	ID      string // ends with the time at which the snapshot was taken
	Index   uint64 // index of the last log entry included in the state
	Term    uint64 // term of that log entry
	Size    int64  // size of the state in bytes
}

// Taken returns when the snapshot was taken, in Unix seconds, or 0 if unknown. In every release, m.ID ends with this time in
// milliseconds.
func (m Meta) Taken() int64 {
	millis, _ := strconv.ParseInt(m.ID[strings.LastIndexByte(m.ID, '-')+1:], 10, 64) // 0 if the ID does not end with a number
	return millis / 1000
}

// Version is the archive format version that Write produces.
const Version = 1

// Names of the files in an archive, in the order they appear.
const (
	metaName  = "meta.json"
	stateName = "state.bin"
	sumsName  = "SHA256SUMS"
)

const (
	// MaxState is the maximum size of the state in an archive. It is several times what a server
	// holds in memory, and keeps a malicious archive from filling the disk.
	MaxState = 16 << 30
	// maxSmall limits the size of meta.json and SHA256SUMS, which need a few hundred bytes.
	maxSmall = 1 << 20
	// maxPadding limits the bytes after the last file: tar pads to 10 KiB.
	maxPadding = 64 << 10
	// fileMode is owner-only because snapshots contain secrets.
	fileMode = 0o600
)

// Write writes an archive to w. The state reader must yield exactly meta.Size bytes.
func Write(w io.Writer, meta Meta, state io.Reader) error {
	meta.Version = Version
	raw, err := json.Marshal(meta)
	if err != nil {
		return fmt.Errorf("could not write the snapshot: %w", err)
	}
	z, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // fails only for an invalid level
	t := tar.NewWriter(z)
	sums := sha256.New()
	err = add(t, metaName, int64(len(raw)), bytes.NewReader(raw))
	if err == nil {
		err = add(t, stateName, meta.Size, io.TeeReader(state, sums))
	}
	if err == nil {
		metaSum := sha256.Sum256(raw)
		text := sumLine(metaSum[:], metaName) + sumLine(sums.Sum(nil), stateName)
		err = add(t, sumsName, int64(len(text)), strings.NewReader(text))
	}
	if err == nil {
		err = errors.Join(t.Close(), z.Close())
	}
	if err != nil {
		return fmt.Errorf("could not write the snapshot: %w", err)
	}
	return nil
}

func sumLine(sum []byte, name string) string { return hex.EncodeToString(sum) + "  " + name + "\n" }

func add(t *tar.Writer, name string, size int64, content io.Reader) error {
	if err := t.WriteHeader(&tar.Header{Name: name, Mode: fileMode, Size: size, Format: tar.FormatPAX}); err != nil {
		return err
	}
	n, err := io.Copy(t, content)
	if err == nil && n != size {
		err = fmt.Errorf("the snapshot's file %s has %d bytes instead of %d: it is damaged, use another one", name, n, size)
	}
	return err
}

// Verify reads a whole archive and checks every file in it. It accepts Consul's archives too, so
// that "consul snapshot save" works against the old cluster of a migration.
func Verify(r io.Reader) (Meta, error) {
	meta, err := unpack(r, io.Discard, MaxState)
	if errors.Is(err, ErrConsul) {
		err = nil
	}
	return meta, err
}

// Snapshot is a verified archive. Reading from it yields the uncompressed state.
type Snapshot struct {
	Meta Meta
	file *os.File
}

// Open reads and verifies an archive. Until Close, the state is kept in an unlinked temporary
// file in dir, or in the system's temporary directory if dir is empty.
func Open(r io.Reader, dir string) (*Snapshot, error) {
	f, err := os.CreateTemp(dir, ".snapshot.tmp-*") // mode 0600
	if err != nil {
		return nil, fmt.Errorf("could not create a temporary file for the snapshot: %w", err)
	}
	s := &Snapshot{file: f}
	err = os.Remove(f.Name()) // the data stays accessible through f
	if err == nil {
		s.Meta, err = unpack(r, f, MaxState)
	}
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return s, nil
}

// Read reads from the uncompressed state.
func (s *Snapshot) Read(p []byte) (int, error) { return s.file.Read(p) }

// Close releases the temporary file.
func (s *Snapshot) Close() error { return s.file.Close() }

// damaged returns a fault.Invalid error for a corrupt archive.
func damaged(format string, args ...any) error {
	return fault.Newf(fault.Invalid, format, args...)
}

// unpack copies an archive's state to w and verifies the archive's structure and checksums.
func unpack(r io.Reader, w io.Writer, limit int64) (Meta, error) {
	in := bufio.NewReader(r)
	z, err := gzip.NewReader(in)
	if err != nil {
		return Meta{}, damaged("failed to decompress snapshot: %w", short(err))
	}
	z.Multistream(false)
	u := unpacker{state: w, limit: limit, sums: map[string]string{}}
	t := tar.NewReader(z)
	for _, want := range []string{metaName, stateName, sumsName} {
		h, err := t.Next()
		if err != nil {
			return Meta{}, damaged("failed reading snapshot: could not read its file %s: %w", want, short(err))
		}
		if h.Name != want || h.Typeflag != tar.TypeReg {
			return Meta{}, damaged("failed reading snapshot: it has the file %q in the place of %s", h.Name, want)
		}
		if err := u.file(want, h.Size, t); err != nil {
			return Meta{}, err
		}
	}
	if h, err := t.Next(); !errors.Is(err, io.EOF) {
		if err != nil {
			return Meta{}, damaged("failed reading snapshot: %w", short(err))
		}
		return Meta{}, damaged("failed reading snapshot: unexpected file %q", h.Name)
	}
	// Read to the end so that gzip verifies its checksum.
	if n, err := io.Copy(io.Discard, io.LimitReader(z, maxPadding)); err != nil || n == maxPadding {
		return Meta{}, damaged("failed to decompress snapshot: %w", or(short(err), errTail))
	}
	if _, err := in.ReadByte(); !errors.Is(err, io.EOF) {
		return Meta{}, damaged("failed reading snapshot: %w", or(err, errTail))
	}
	if u.consul {
		return u.meta, ErrConsul
	}
	return u.meta, nil
}

var errTail = errors.New("unexpected bytes follow the end of the snapshot archive: it is damaged, use another one")

func or(err, otherwise error) error {
	if err == nil {
		return otherwise
	}
	return err
}

// unpacker reads the files of one archive.
type unpacker struct {
	meta   Meta
	state  io.Writer
	limit  int64
	sums   map[string]string
	consul bool // HashiCorp Consul wrote the archive
}

func (u *unpacker) file(name string, size int64, r io.Reader) error {
	sum := sha256.New()
	r = io.TeeReader(r, sum)
	if name == stateName {
		if size != u.meta.Size {
			return damaged("failed reading snapshot: the state has %d bytes, its meta says %d", size, u.meta.Size)
		}
		if size > u.limit {
			return damaged("failed reading snapshot: the state has %d bytes; the maximum is %d", size, u.limit)
		}
		to := &sink{w: u.state}
		if _, err := io.Copy(to, r); err != nil {
			if to.err != nil {
				return fmt.Errorf("could not save the snapshot in a temporary file: %w", to.err)
			}
			return damaged("failed reading snapshot: %w", short(err))
		}
		u.sums[name] = hex.EncodeToString(sum.Sum(nil))
		return nil
	}
	if size > maxSmall {
		return damaged("failed reading snapshot: its file %s has %d bytes; the maximum is %d", name, size, maxSmall)
	}
	raw, err := io.ReadAll(r)
	if err != nil {
		return damaged("failed reading snapshot: %w", short(err))
	}
	u.sums[name] = hex.EncodeToString(sum.Sum(nil))
	if name == sumsName {
		return u.check(string(raw))
	}
	if err := json.Unmarshal(raw, &u.meta); err != nil {
		return damaged("failed to decode snapshot metadata: %w", err)
	}
	u.consul = ofConsul(raw)
	if u.meta.Version != Version || u.meta.Size < 0 {
		return damaged("the snapshot has version %d; this program reads version %d only", u.meta.Version, Version)
	}
	return nil
}

// check compares text, the content of SHA256SUMS, with the computed checksums.
func (u *unpacker) check(text string) error {
	meta, state := u.sums[metaName]+"  "+metaName+"\n", u.sums[stateName]+"  "+stateName+"\n"
	if text != meta+state && !(u.consul && text == state+meta) { // Consul writes the lines in either order
		return damaged("failed checking integrity of snapshot: the checksums are wrong")
	}
	return nil
}

// sink records write errors, so that they can be told apart from read errors after io.Copy.
type sink struct {
	w   io.Writer
	err error
}

func (s *sink) Write(p []byte) (int, error) {
	n, err := s.w.Write(p)
	s.err = err
	return n, err
}

// short converts io.EOF to io.ErrUnexpectedEOF, for reporting a truncated archive.
func short(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
