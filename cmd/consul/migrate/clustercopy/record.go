package clustercopy

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
)

const (
	// RecordPrefix is the KV prefix under which the destination records what was copied. Keys under it are never copied or pruned.
	RecordPrefix = "consul-migrate/record/"
	// pageSize is the maximum number of record entries in one KV key. It keeps the value within 200 KiB.
	pageSize = 5000
)

// record tracks the copied entries of one kind. It maps each entry's identity to the version that the copy had in the destination.
// An entry stays in the record when someone else deletes the copy, so that the next run does not recreate it.
type record struct {
	at     *Cluster
	prefix string
	pages  []*page
}

// page is the part of a copy record that is stored in one KV key. Entries never move between pages, so each page can be written
// independently.
type page struct {
	key      string
	index    uint64
	versions map[string]string
	changed  bool
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// identity returns the digest that identifies e in the copy record. For an ACL token it hashes the accessor ID instead of the
// secret, because anyone with KV read access can read the record.
func (e *entry) identity() string {
	if e.body.text("SecretID") != "" {
		return digest(e.id)
	}
	return digest(e.key)
}

// version returns a string that changes whenever e changes. For a KV entry it is the ModifyIndex, because a short value could be
// guessed from its digest.
func (e *entry) version() string {
	if e.body == nil {
		return strconv.FormatUint(e.index, 10)
	}
	return digest(canonical("", map[string]any(e.body)))
}

func readRecord(ctx context.Context, at *Cluster, kind string) (*record, error) {
	r := &record{at: at, prefix: RecordPrefix + kind + "/"}
	var all []struct {
		Key         string
		Value       []byte
		ModifyIndex uint64
	}
	l := new(listing)
	if err := l.get(ctx, at, "/v1/kv/"+r.prefix+"?recurse", &all); err != nil {
		return nil, fmt.Errorf("could not read the record of earlier copies: %w", err)
	}
	if l.partial {
		return nil, fmt.Errorf("the destination hides the keys %s from its token: use a management token of that cluster", r.prefix)
	}
	for _, k := range all {
		p := &page{key: k.Key, index: k.ModifyIndex}
		if json.Unmarshal(k.Value, &p.versions) != nil || p.versions == nil {
			return nil, fmt.Errorf("the destination's key %q is not a record of earlier copies: restore it from a snapshot, "+
				"or delete it, after which entries that were deleted here are copied again", k.Key)
		}
		r.pages = append(r.pages, p)
	}
	return r, nil
}

// pageOf returns the page that contains id, or nil.
func (r *record) pageOf(id string) *page {
	for _, p := range r.pages {
		if _, ok := p.versions[id]; ok {
			return p
		}
	}
	return nil
}

// get returns the recorded version, or "" if the entry was never copied.
func (r *record) get(id string) string {
	if p := r.pageOf(id); p != nil {
		return p.versions[id]
	}
	return ""
}

// set records a version in memory. An empty version removes id from the record.
func (r *record) set(id, version string) {
	if r.get(id) == version {
		return
	}
	p := r.pageOf(id)
	if p == nil {
		p = r.pageWithRoom()
	}
	p.versions[id], p.changed = version, true
	if version == "" {
		delete(p.versions, id)
	}
}

func (r *record) pageWithRoom() *page {
	for _, p := range r.pages {
		if len(p.versions) < pageSize {
			return p
		}
	}
	for n := 0; ; n++ {
		key := r.prefix + strconv.Itoa(n)
		if !slices.ContainsFunc(r.pages, func(p *page) bool { return p.key == key }) {
			p := &page{key: key, versions: map[string]string{}}
			r.pages = append(r.pages, p)
			return p
		}
	}
}

// updateRecord writes versions, keyed by entry identity, to the copy record. It retries if another run wrote the record
// concurrently.
func updateRecord(ctx context.Context, at *Cluster, kind string, versions map[string]string) (err error) {
	for range attempts {
		if err = tryUpdateRecord(ctx, at, kind, versions); !errors.Is(err, errChanged) {
			break
		}
	}
	return err
}

func tryUpdateRecord(ctx context.Context, at *Cluster, kind string, versions map[string]string) error {
	r, err := readRecord(ctx, at, kind)
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(versions)) {
		r.set(id, versions[id])
	}
	for _, p := range r.pages {
		if !p.changed {
			continue
		}
		if err := at.checkAndSet(ctx, fmt.Sprintf("%s?cas=%d", keyPath(p.key), p.index), p.versions); err != nil {
			return err
		}
	}
	return nil
}

var errChanged = errors.New("the key has changed in the destination since the comparison: repeat the command")

// checkAndSet sends a PUT to path, which must include ?cas. It returns errChanged on an index mismatch, which the API reports as
// status 200 with the body false.
func (c *Cluster) checkAndSet(ctx context.Context, path string, in any) error {
	var done bool
	if _, err := c.Do(ctx, http.MethodPut, path, in, &done); err != nil || done {
		return err
	}
	return errChanged
}
