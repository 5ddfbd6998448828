package clustercopy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"consul.internal/internal/client/consulhttp"
)

// keys returns the Kind for KV entries. All writes use check-and-set, because a session may lock a
// key after the comparison.
func keys() Kind {
	return Kind{Name: "keys", list: listKeys, examine: markSessionKeys, put: putKey, putMany: putKeys, remove: removeKey}
}

func removeKey(ctx context.Context, to *Cluster, e *entry) error {
	return to.write(ctx, http.MethodPut, "/v1/txn", []object{{"KV": object{"Verb": "delete-cas", "Key": e.key, "Index": e.index}}})
}

// markSessionKeys excludes the keys that the source deletes when their session ends. A copy has no session and would never be
// deleted: Patroni, for example, would mistake its old leader key for a current one.
func markSessionKeys(ctx context.Context, from *Cluster, l *listing) error {
	if !slices.ContainsFunc(l.entries, func(e *entry) bool { return e.session != "" }) {
		return nil
	}
	var sessions []struct{ ID, Behavior string }
	if err := new(listing).get(ctx, from, "/v1/session/list", &sessions); err != nil {
		return err
	}
	behavior := make(map[string]string, len(sessions))
	for _, s := range sessions {
		behavior[s.ID] = s.Behavior
	}
	for _, e := range l.entries {
		switch b, known := behavior[e.session]; {
		case e.session == "" || e.err != nil:
		case !known:
			e.err = errors.New(
				"its session has just ended, or the source's token lacks session:read for it: repeat the command with a management token")
		case b == "delete":
			e.skip, e.noCopy = "it is deleted when its session ends", true
		}
	}
	return nil
}

func keyPath(key string) string { return "/v1/kv/" + url.PathEscape(key) }

func listKeys(ctx context.Context, c *Cluster) (*listing, error) {
	var all []struct {
		Key, Session string
		Value        []byte
		Flags        uint64
		CreateIndex  uint64
		ModifyIndex  uint64
		Scope
	}
	l := new(listing)
	below := keyPath(c.KeyPrefix)
	if path.Clean("/"+c.KeyPrefix) != "/"+strings.TrimSuffix(c.KeyPrefix, "/") { // a URL does not preserve "a//b"
		below = keyPath("")
	}
	if err := l.get(ctx, c, below+"?recurse", &all); err != nil {
		return nil, err
	}
	for _, k := range all {
		if !strings.HasPrefix(k.Key, c.KeyPrefix) || strings.HasPrefix(k.Key, RecordPrefix) {
			continue
		}
		e := &entry{key: k.Key, name: k.Key, value: k.Value, flags: k.Flags, index: k.ModifyIndex, session: k.Session}
		if k.Session != "" {
			e.locked = "a session holds its lock"
		}
		e.err = k.Scope.Check()
		if e.err == nil && strings.Contains(k.Key, "\uFFFD") { // JSON substitutes U+FFFD for invalid UTF-8
			var found struct {
				Results []struct{ KV struct{ CreateIndex uint64 } }
			}
			_, e.err = c.Do(ctx, http.MethodPut, "/v1/txn", []object{{"KV": object{"Verb": "get", "Key": k.Key}}}, &found)
			if Fatal(e.err) {
				return nil, e.err
			}
			if consulhttp.Status(e.err).Code == http.StatusConflict ||
				(len(found.Results) == 1 && found.Results[0].KV.CreateIndex != k.CreateIndex) {
				e.key, e.err = "\xff"+e.key,
					errors.New("the key's name is not UTF-8, so the API cannot list it: copy it with \"consul kv get\" and \"put\"")
			}
		}
		l.entries = append(l.entries, e)
	}
	return l, nil
}

// putKeys writes a batch of keys in one transaction. Unlike a URL path, a transaction preserves
// keys such as "a//b" and "../c".
func putKeys(ctx context.Context, to *Cluster, batch []*Change) error {
	ops := make([]object, len(batch))
	for i, c := range batch {
		ops[i] = object{"KV": object{
			"Verb": "cas", "Key": c.from.key, "Index": casIndex(c.to), "Value": c.from.value, "Flags": c.from.flags,
		}}
	}
	var answer struct {
		Results []struct{ KV struct{ ModifyIndex uint64 } }
	}
	_, err := to.Do(ctx, http.MethodPut, "/v1/txn", ops, &answer)
	if len(answer.Results) == len(batch) {
		for i, c := range batch {
			c.from.written = answer.Results[i].KV.ModifyIndex
		}
	}
	return err
}

func putKey(ctx context.Context, to *Cluster, e, old *entry) error {
	const large = 256 << 10 // larger values may exceed the transaction limit once base64-encoded
	if len(e.value) < large {
		return putKeys(ctx, to, []*Change{{from: e, to: old}})
	}
	if err := to.checkAndSet(ctx, fmt.Sprintf("%s?flags=%d&cas=%d", keyPath(e.key), e.flags, casIndex(old)), e.value); err != nil {
		return err
	}
	var now []struct { // read the key back: the PUT response has no index
		Value       []byte
		ModifyIndex uint64
	}
	if _, err := to.Do(ctx, http.MethodGet, keyPath(e.key), nil, &now); err == nil && len(now) == 1 && bytes.Equal(now[0].Value, e.value) {
		e.written = now[0].ModifyIndex
	}
	return nil
}

// casIndex returns the check-and-set index for overwriting old. If old is nil, it returns 0, which creates the key.
func casIndex(old *entry) uint64 {
	if old == nil {
		return 0
	}
	return old.index
}
