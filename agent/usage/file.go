package usage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"consul.internal/internal/durable"
	"consul.internal/model/lookups"
	"github.com/fxamacker/cbor/v2"
	"go.uber.org/zap"
)

const (
	saveEvery = 5 * time.Minute
	// maxFile is above the size of a full table with addresses.
	maxFile = 64 << 20
	// sealSuffix ends the name of the file that says that the table was saved at a stop.
	sealSuffix = ".complete"
)

// savedTable is the content of the file: CBOR, followed by its CRC-32.
type savedTable struct {
	Since, Interrupted, Overflow stamp
	Rows                         []savedRow
}

type savedRow struct {
	Key     lookups.Key         `cbor:"k"`
	Last    [lookups.Ways]stamp `cbor:"l"`
	Sources []source            `cbor:"s,omitempty"`
	Others  stamp               `cbor:"o,omitempty"`
}

// FileConfig names the files of a File.
type FileConfig struct {
	Path string // empty without a data directory
	// Witness is a file that every release changes while it runs. It reveals a run of a release that records no lookups.
	Witness string
}

// File saves a Table now and then, and at a stop. Its failures cost only the history, and the Table then says so.
//
// A stop writes a seal with the checksums of the table and the witness. A start removes the seal, which works on a full disk too. A
// table without a matching seal may lack lookups.
type File struct {
	cfg   FileConfig
	table *Table
	log   *zap.Logger
	stop  context.CancelFunc
	wg    sync.WaitGroup

	sum     uint32 // of the last write
	failing bool
}

func NewFile(cfg FileConfig, table *Table, log *zap.Logger) *File {
	return &File{cfg: cfg, table: table, log: log}
}

// Open reads the file in the background. Call it before the witness changes.
func (f *File) Open(ctx context.Context) {
	var seal []byte
	if f.cfg.Path != "" {
		seal, _ = readRegular(f.cfg.Path + sealSuffix) // without one the table counts as interrupted
		_ = os.Remove(f.cfg.Path + sealSuffix)         // a seal that stays does not match the next witness
	}
	witness := f.witness()
	f.table.mu.Lock()
	f.table.loading = true
	f.table.mu.Unlock()
	ctx, f.stop = context.WithCancel(ctx)
	f.wg.Go(func() {
		saved, sum := f.read()
		f.table.merge(saved, string(seal) == sealOf(sum, witness))
		for ctx.Err() == nil {
			f.table.expire()
			f.save()
			select {
			case <-time.After(saveEvery):
			case <-f.table.changed:
			case <-ctx.Done():
			}
		}
	})
}

// Close saves the table. Call it after the last lookup, and after the last change of the witness.
func (f *File) Close() error {
	f.stop()
	f.wg.Wait()
	if f.save() {
		f.warn(durable.WriteFile(f.cfg.Path+sealSuffix, []byte(sealOf(f.sum, f.witness()))))
	}
	return nil
}

func sealOf(table, witness uint32) string { return fmt.Sprintf("%08x %08x\n", table, witness) }

func (f *File) witness() uint32 {
	data, _ := readRegular(f.cfg.Witness) // a missing file is a state too
	return crc32.ChecksumIEEE(data)
}

// readRegular refuses a pipe or a device, whose read might never end.
func readRegular(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && (!info.Mode().IsRegular() || info.Size() > maxFile) {
		return nil, errors.New("it is too large, or no regular file")
	}
	return os.ReadFile(path)
}

// read returns nil if there is no usable file.
func (f *File) read() (saved *savedTable, sum uint32) {
	data, err := readRegular(f.cfg.Path)
	body := data[:max(0, len(data)-crc32.Size)]
	switch sum = crc32.ChecksumIEEE(body); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, 0
	case err != nil:
	case len(body) == 0 || sum != binary.BigEndian.Uint32(data[len(body):]):
		err = errors.New("its checksum is wrong")
	default:
		err = cbor.Unmarshal(body, &saved)
	}
	if err != nil {
		f.log.Warn("could not read the recorded lookups, so earlier lookups are unknown; check the disk", zap.String("file", f.cfg.Path), zap.Error(err))
		return nil, 0
	}
	return saved, sum
}

// save reports whether the file has the table. It writes nothing if the table is unchanged.
func (f *File) save() bool {
	if f.cfg.Path == "" {
		return false
	}
	saved := f.table.saved()
	if saved == nil {
		if err := os.Remove(f.cfg.Path); !errors.Is(err, fs.ErrNotExist) {
			f.warn(err)
		}
		f.sum = 0
		return false
	}
	body, err := cbor.Marshal(saved)
	if sum := crc32.ChecksumIEEE(body); err == nil && (sum != f.sum || f.failing) {
		f.sum, err = sum, durable.WriteFile(f.cfg.Path, binary.BigEndian.AppendUint32(body, sum))
	}
	f.warn(err)
	return err == nil
}

func (f *File) warn(err error) {
	if err != nil && !f.failing {
		f.log.Warn("could not save the recorded lookups; check the disk", zap.String("file", f.cfg.Path), zap.Error(err))
	}
	f.failing = err != nil
}

// saved returns what the file should contain, or nil if nothing is recorded.
func (t *Table) saved() *savedTable {
	c := t.content()
	if c.mode == lookups.Off {
		return nil
	}
	s := &savedTable{Since: c.since, Interrupted: c.interrupted, Overflow: t.at(overflow).latest()}
	for _, key := range slices.Sorted(maps.Keys(c.rows)) {
		r, out := t.at(c.rows[key]), savedRow{Key: key}
		for way := range out.Last {
			out.Last[way] = r.last[way].Load()
		}
		out.Sources, out.Others = r.sources.Load().since(c.oldestKept())
		s.Rows = append(s.Rows, out)
	}
	return s
}

// merge adds the lookups of earlier processes. s may be nil.
func (t *Table) merge(s *savedTable, complete bool) {
	for i := 0; s != nil && i < len(s.Rows); i++ {
		t.mergeRow(&s.Rows[i])
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.loading = false; s == nil || t.mode == lookups.Off {
		return
	}
	raise(&t.at(overflow).last[0], s.Overflow)
	if t.since, t.interrupted = s.Since, s.Interrupted; !complete {
		t.interrupted = max(s.Interrupted, t.started)
	}
}

func (t *Table) mergeRow(saved *savedRow) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.at(t.allot(lookups.Hit{Key: saved.Key, Presence: lookups.Found}, 0))
	for way, last := range saved.Last {
		raise(&r.last[way], last)
	}
	known := r.sources.Load()
	if known == nil {
		return
	}
	for _, s := range saved.Sources {
		known.add(addressOf(s.Addr), s.Way, s.Last)
	}
	if raise(&known.others, saved.Others); len(saved.Sources) == 0 { // the addresses were not recorded then
		raise(&known.others, slices.Max(saved.Last[lookups.FromOthers:]))
	}
}
