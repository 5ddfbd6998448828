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
	// RecordPrefix begins the keys of the destination that record what was copied. They are never copied or pruned.
	RecordPrefix = "consul-migrate/record/"
	// pageSize is the number of entries in one such key, which then has at most 200 KiB.
	pageSize = 5000
)

// record has the version that each copy of one kind had in the destination, by the digest of its identity.
// It outlives a copy that someone else deletes, so that the copy is not made again.
type record struct {
	at     *Cluster
	prefix string
	pages  []*page
}

// page is the part of a record that one key holds. An entry stays on its page, so pages can be written one by one.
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

// identity names e in a record. Any token that reads keys can read the record, so it has no digest of a secret.
func (e *entry) identity() string {
	if e.body.text("SecretID") != "" {
		return digest(e.id)
	}
	return digest(e.key)
}

// version changes when e does. That of a key is its index, because a digest would give a short value away.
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

// pageOf returns the page that has an identity, or nil.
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

// set records a version in memory. The version "" forgets the entry.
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

// updateRecord stores versions by identity. It starts again if another run has written the record meanwhile.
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

// checkAndSet sends a write with ?cas, whose refusal has the status 200.
func (c *Cluster) checkAndSet(ctx context.Context, path string, in any) error {
	var done bool
	if _, err := c.Do(ctx, http.MethodPut, path, in, &done); err != nil || done {
		return err
	}
	return errChanged
}
