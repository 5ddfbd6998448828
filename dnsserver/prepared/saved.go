package prepared

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"
	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/model/catalog"
)

// The file contains a magic number, the CRC32C of a list (Castagnoli, RFC 3720 appendix B.4), and that list of results in CBOR, the
// most recently used first. Patches may follow. Release 0.8.0 takes them for damage, and so never serves the results before them.
const (
	fileMagic = "cPq1"
	fileHead  = len(fileMagic) + 4
	maxFile   = 256 << 20 // more than the largest cache needs
)

// savedResult is the on-disk form of a cached result.
type savedResult struct {
	Datacenter string `cbor:"d"`
	Name       string `cbor:"n"`
	Owner      string `cbor:"o,omitempty"` // identifies the ACL token used to fetch the result
	Answer     Answer `cbor:"a"`
	// Confirmed is Answer.Confirmed in Unix milliseconds, or 0. It keeps a lagging server from replacing the result.
	Confirmed int64 `cbor:"c,omitempty"`
	// Emptied holds the tombstones, in a record without a name. Releases before 0.6.0 thus never serve them as results.
	Emptied []savedResult `cbor:"e,omitempty"`
}

func (c *Cache) saved(k key, a Answer) savedResult {
	confirmed := max(0, c.cfg.Clock.Wall(a.Confirmed).UnixMilli())
	return savedResult{Datacenter: k.datacenter, Name: k.name, Owner: c.owner, Answer: a, Confirmed: confirmed}
}

func (c *Cache) loaded(s savedResult) (key, Answer) {
	if s.Confirmed > 0 {
		s.Answer.Confirmed = c.cfg.Clock.FromWall(time.UnixMilli(s.Confirmed))
	}
	return key{s.Datacenter, s.Name}, s.Answer
}

// Timing of cache file writes.
const (
	saveShare = 20              // spend at most 1/saveShare of the time writing
	saveRetry = 5 * time.Second // pause after an error, such as a full disk
)

// Open loads results from the file at path and starts saving changes to it. Results saved by a
// different owner are dropped. If the file is corrupt, Open logs a warning and starts with an
// empty cache.
func (c *Cache) Open(_ context.Context, path, owner string, log *zap.Logger) error {
	if err := durable.MkdirAll(filepath.Dir(path)); err != nil {
		return fmt.Errorf("could not create the directory for cached results of prepared queries: %w", err)
	}
	list, err := readFile(path)
	if err != nil {
		log.Warn("could not read the cached results of prepared queries; starting without them", zap.String("file", path), zap.Error(err))
	}
	c.mu.Lock()
	c.owner = owner
	for i := len(list) - 1; i >= 0; i-- {
		if list[i].Owner != owner {
			c.markDirty() // removes the result from the file
			continue
		}
		for _, tombstone := range list[i].Emptied {
			k, a := c.loaded(tombstone)
			c.emptied[k] = a
		}
		if list[i].Name != "" {
			c.set(c.loaded(list[i]))
		}
	}
	c.mu.Unlock()
	c.hasFile.Store(true)
	c.wg.Go(func() { c.save(path, log) })
	return nil
}

// save updates the file after changes, and flushes any pending changes on Close.
//
// It writes at once and pauses afterwards. An unwatched result changes only when it is queried, so the saved result can be arbitrarily
// old, and a crash before the write would bring it back.
func (c *Cache) save(path string, log *zap.Logger) {
	failing, f := false, &file{path: path}
	for ended := false; !ended; {
		select {
		case <-c.dirty:
		case <-c.ctx.Done():
			if len(c.dirty) == 0 {
				return
			}
		}
		ended = c.ctx.Err() != nil
		began, changes := time.Now(), c.changes.Load()
		err := f.write(c.content())
		pause := saveShare * time.Since(began)
		if err != nil {
			c.markDirty()
			pause = saveRetry
		} else {
			c.written.Store(changes)
		}
		if err != nil && !failing {
			log.Warn("could not save the cached results of prepared queries; retrying. Check the file's disk and permissions",
				zap.String("file", path), zap.Error(err))
		}
		failing = err != nil
		c.sleep(pause)
	}
}

// sleep waits for d or until Close.
func (c *Cache) sleep(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-c.ctx.Done():
	case <-t.C:
	}
}

// markDirty notes that the file is outdated.
func (c *Cache) markDirty() {
	c.changes.Add(1)
	notify.Signal(c.dirty)
}

// content returns what the file should have.
func (c *Cache) content() (owner string, results, tombstones []savedResult) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for el := c.lru.Front(); el != nil; el = el.Next() {
		e := el.Value.(*entry)
		results = append(results, c.saved(e.key, e.answer))
	}
	for k, a := range c.emptied {
		if a.Index > 0 && a.refusal == nil { // after a restart, it would pass for an empty result
			tombstones = append(tombstones, c.saved(k, a))
		}
	}
	return c.owner, results, tombstones
}

func checksum(raw []byte) uint32 { return crc32.Checksum(raw, crc32.MakeTable(crc32.Castagnoli)) }

func readFile(path string) ([]savedResult, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if info.Size() > maxFile {
		return nil, fault.Newf(fault.Invalid,
			"the file of cached query results has %d bytes; the maximum is %d; it is replaced by new results", info.Size(), maxFile)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return decode(data)
}

// decode verifies and parses the contents of a cache file.
func decode(data []byte) ([]savedResult, error) {
	if len(data) < fileHead || !bytes.HasPrefix(data, []byte(fileMagic)) {
		return nil, fault.Newf(fault.Invalid,
			"the file of cached query results is not in the format of this version; it is replaced by new results")
	}
	dec, err := cbor.DecOptions{DefaultMapType: reflect.TypeFor[map[string]any]()}.DecMode()
	if err != nil {
		return nil, err
	}
	var list []savedResult
	patches, err := dec.UnmarshalFirst(data[fileHead:], &list)
	if err != nil || binary.LittleEndian.Uint32(data[len(fileMagic):]) != checksum(data[fileHead:len(data)-len(patches)]) {
		return nil, fault.Newf(fault.Invalid,
			"the file of cached query results is damaged: its checksum is wrong; it is replaced by new results")
	}
	if list, err = applyPatches(dec, list, patches); err != nil {
		return nil, err
	}
	for _, s := range list {
		for _, i := range s.Answer.held() {
			if i == nil || i.Node == nil || i.Service == nil {
				return nil, fault.Newf(fault.Invalid,
					"the file of cached query results is damaged (an instance has no node or service): it is replaced by new results")
			}
			for _, check := range i.Checks {
				if check == nil {
					return nil, fault.Newf(fault.Invalid,
						"the file of cached query results is damaged (an instance has an empty check): it is replaced by new results")
				}
			}
		}
	}
	return list, nil
}

// same reports whether two answers have the same index and the same instances, in any order. Comparing indexes is not enough: after
// a failover, the index still belongs to the queried datacenter, while the instances come from another.
func (a *Answer) same(o *Answer) bool {
	sameVersion := a.Index != 0 && a.floor() == o.floor() && a.Datacenter == o.Datacenter && a.Remote.Cluster == o.Remote.Cluster
	if !sameVersion || len(a.Instances) != len(o.Instances) || !a.sameSites(o) {
		return false
	}
	known := make(map[[2]string]*catalog.Instance, len(o.Instances))
	for _, i := range o.Instances {
		known[[2]string{i.Node.Name, i.Service.ID}] = i
	}
	return !slices.ContainsFunc(a.Instances, func(i *catalog.Instance) bool {
		return !reflect.DeepEqual(i, known[[2]string{i.Node.Name, i.Service.ID}])
	})
}
