package prepared

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/internal/durable"
	"consul.internal/model/catalog"
)

// fewPatches is the size of patches below which a file is not worth rewriting.
const fewPatches = 64 << 10

// file writes the results of a Cache. It appends patches, and rewrites the file when they have outgrown the rest. It also does so when a
// name has gone: the token may no longer be allowed to read its result, and its tombstone would hide the instances after a restart.
type file struct {
	path    string
	owner   string
	results map[key]written // nil if the content of the file is not known
	emptied map[key]uint64  // the indexes of the tombstones
	room    int             // for further patches
}

// written is a result that the file has.
type written struct {
	savedResult                     // unshuffled
	source      []*catalog.Instance // the held of the cached answer, which changes with each fetch
}

func (s *savedResult) key() key { return key{s.Datacenter, s.Name} }

// write brings the file up to date with the results, most recently used first, and with the tombstones.
func (f *file) write(owner string, results, tombstones []savedResult) (err error) {
	patches, ok := f.update(owner, results, tombstones)
	var data []byte
	if ok && len(patches) > 0 {
		data, err = encodePatches(patches)
		ok = err == nil // the rewrite reports an error
	}
	if f.room -= len(data); !ok || f.room < 0 {
		err = f.rewrite(results, tombstones)
	} else if len(data) > 0 {
		err = durable.Append(f.path, data)
	}
	if err != nil {
		f.results = nil
	}
	return err
}

// update records the new content, and returns the patches that lead to it. ok is false if the file must be rewritten instead.
func (f *file) update(owner string, results, tombstones []savedResult) (patches []patch, ok bool) {
	old, oldEmptied := f.results, f.emptied
	ok = old != nil && owner == f.owner
	f.owner, f.results, f.emptied = owner, make(map[key]written, len(results)), make(map[key]uint64, len(tombstones))
	for _, r := range slices.Backward(results) {
		was, source := old[r.key()], r.Answer.held()
		delete(old, r.key())
		delete(oldEmptied, r.key())
		if was.source != nil && slices.Equal(was.source, source) && was.Answer.Index == r.Answer.Index {
			f.results[r.key()] = was
			continue
		}
		r.Answer = r.Answer.unshuffled()
		f.results[r.key()] = written{r, source}
		if !ok {
			continue
		}
		if p, differs := newPatch(was.savedResult, r); differs {
			patches = append(patches, p)
		}
	}
	for _, t := range tombstones {
		delete(old, t.key())
		if f.emptied[t.key()] = t.Answer.Index; oldEmptied[t.key()] != t.Answer.Index {
			patches = append(patches, patch{Result: t, Emptied: true})
		}
		delete(oldEmptied, t.key())
	}
	return patches, ok && len(old)+len(oldEmptied) == 0
}

func (f *file) rewrite(results, tombstones []savedResult) error {
	all := make([]savedResult, 0, len(results)+1)
	for _, r := range results {
		r.Answer.Result = f.results[r.key()].Answer.Result // in the order to which the next patch refers
		all = append(all, r)
	}
	if len(tombstones) > 0 {
		all = append(all, savedResult{Owner: f.owner, Emptied: tombstones})
	}
	raw, err := cbor.Marshal(all)
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}
	f.room = max(len(raw), fewPatches)
	head := binary.LittleEndian.AppendUint32([]byte(fileMagic), checksum(raw))
	return durable.WriteFile(f.path, append(head, raw...))
}
