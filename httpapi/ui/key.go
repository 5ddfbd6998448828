package ui

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"mime"
	"net/url"
	"path"
	"strconv"
	"strings"
	"unicode/utf8"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

// keyLink returns the URL of a key's page or a folder's listing. A key that is empty or ends in
// a slash denotes a folder.
func (a *app) keyLink(dc, key string) string {
	base := a.link(dc, "kv") + "/"
	folder := key == "" || strings.HasSuffix(key, "/")
	parts := strings.Split(key, "/")
	odd := func(i int, p string) bool { return p == "." || p == ".." || (p == "" && i < len(parts)-1) }
	for i, p := range parts {
		if key != "" && odd(i, p) { // browsers and servers would clean such a path
			return base + "?" + url.Values{"key": {key}}.Encode()
		}
		parts[i] = url.PathEscape(p)
	}
	if folder {
		return base + strings.Join(parts, "/")
	}
	return base + strings.Join(parts, "/") + "/edit"
}

// key returns the KV path that the URL selects, and whether it is a key rather than a folder.
func (c *call) key() (string, bool) {
	if c.q.Has("key") {
		k := c.q.Get("key")
		return k, c.q.Has("edit") || (k != "" && !strings.HasSuffix(k, "/"))
	}
	k := strings.Join(c.at[min(1, len(c.at)):], "/")
	if whole, ok := strings.CutSuffix(k, "/edit"); ok && whole != "" {
		return whole, true
	}
	if k == "create" || strings.HasSuffix(k, "/create") {
		return strings.TrimSuffix(k, "create"), false
	}
	return k, k != "" && !strings.HasSuffix(k, "/")
}

type crumb struct{ Name, Key string }

// crumbs returns the breadcrumb trail of folders leading to key.
func crumbs(key string) []crumb {
	out := []crumb{{"Keys", ""}}
	at := 0
	for {
		i := strings.IndexByte(key[at:], '/')
		if i < 0 {
			return out
		}
		out = append(out, crumb{key[at : at+i+1], key[:at+i+1]})
		at += i + 1
	}
}

// notice returns the status message to show after a form submission. The URL carries only a
// keyword, in ?said.
func notice(c *call) string {
	return map[string]string{
		"saved": "Saved.", "deleted": "Deleted.",
		"warned":   "Saved, but a part of it has no effect. The agent's log names that part.",
		"conflict": "Nothing was changed: somebody else has changed this in the meantime. This is the new version.",
		"exists":   "Not created: a folder with this name already exists.",
		"released": "The lock was released.", "ended": "The session was ended.",
		"maintain": "Maintenance was started.", "resume": "Maintenance was ended.",
		"drained": "The drain has started.", "undrained": "The drain has ended.", "undone": "The change was undone.",
		"unsaved": "Not saved. The form says why.", "unchanged": "There was no change to save.",
		"primary": "This is stored in the primary datacenter, and is edited there.",
		"unnamed": "A key needs a name.", "cancelled": "The invitation was cancelled.",
	}[c.q.Get("said")]
}

// readCurrent reads from the leader, so that a page shows what was just written. If that
// fails, it reads from any server.
func readCurrent[Req, Resp any, P edge.Reply[Resp]](c *call, pg *page, m rpc.Method[Req, Resp], in *Req) (*Resp, error) {
	opts := rpc.ReadOf(in)
	if c.lacksLeader() {
		return readLive[Req, Resp, P](c, pg, m, in)
	}
	opts.Consistency = rpc.Default
	out, err := readLive[Req, Resp, P](c, pg, m, in)
	if err == nil {
		return out, nil
	}
	if p, _ := problemOf(err); p.Denied {
		return nil, err
	}
	opts.Consistency = rpc.Stale
	return readLive[Req, Resp, P](c, pg, m, in)
}

type keyData struct {
	*kv.Entry
	Crumbs []crumb
	Draft  *draft      // nil if the value cannot be edited on this page
	Text   string      // the value, or a preview of it
	Binary bool        // editing the value in a form would corrupt it
	Large  bool        // Text is truncated
	Holder *kv.Session // lock holder; nil if the key is unlocked or the token may not read the session
}

// key loads one key with its value.
func key(c *call, pg *page) error {
	name, _ := c.key()
	pg.Title, pg.samePath, pg.static = name, c.at, c.q.Has("whole")
	if c.q.Has("edit") && c.q.Get("key") == "" {
		return missing("The address must have the name of a key.")
	}
	out, err := readCurrent(c, pg, rpc.KeyGet, &rpc.KeyGetRequest{ReadOptions: c.options(), Key: name})
	if err != nil {
		return err
	}
	if len(out.Entries) == 0 {
		return missing("This key does not exist, or your token may not read it.")
	}
	e := out.Entries[0]
	d := &keyData{Entry: e, Crumbs: crumbs(name), Text: string(e.Value)}
	pg.Data, pg.MayWrite = d, c.allowed(acl.Key, name, acl.Write)
	d.Binary, d.Large = !editable(d.Text), !pg.static && len(e.Value) > c.limit(2*maxShownText)
	switch {
	case d.Binary || d.Large:
		d.Text = beginning(e.Value)
	case pg.MayWrite:
		d.Draft = c.keyDraft(e)
	}
	if e.Session != "" {
		held, err := rpc.Call(c.r.Context(), c.Caller, rpc.SessionGet, &rpc.SessionGetRequest{ReadOptions: c.options(), ID: e.Session})
		if err == nil && len(held.Sessions) > 0 {
			d.Holder = held.Sessions[0]
		}
	}
	readTimes(c, pg, e.CreateIndex, e.ModifyIndex)
	c.addCurl(pg, "/v1/kv/"+name, "raw")
	return nil
}

// beginning returns a preview of value: truncated text, or a hex dump for binary data.
func beginning(value []byte) string {
	if utf8.Valid(value) && !bytes.ContainsRune(value, 0) {
		return shorten(string(value), maxPreview)
	}
	return hex.Dump(value[:min(len(value), maxPreview/4)])
}

// keyDraft returns a draft for editing e. If e.ModifyIndex is zero, saving creates the key.
func (c *call) keyDraft(e *kv.Entry) *draft {
	value := string(e.Value)
	if !editable(value) {
		value = beginning(e.Value) // shown beside the user's text after a conflict
	}
	return &draft{
		Noun: "key", Name: e.Key, Index: e.ModifyIndex, Action: c.keyLink(c.dc, ""),
		Back: c.keyLink(c.dc, e.Key[:strings.LastIndexByte(e.Key, '/')+1]),
		Fields: []field{
			{Kind: "hidden", Name: "key", Value: e.Key},
			{Kind: "hidden", Name: "flags", Value: strconv.FormatUint(e.Flags, 10)},
			{Kind: "hidden", Name: "crlf", Value: strconv.FormatBool(strings.Contains(value, "\r\n"))},
			{Kind: "code", Name: "value", Label: "Value", Value: strings.ReplaceAll(value, "\r\n", "\n")},
		},
	}
}

// readKey reads a key from the leader. A missing key yields an entry with a zero ModifyIndex.
func readKey(c *call, name string) (*kv.Entry, error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.KeyGet, &rpc.KeyGetRequest{ReadOptions: c.current(), Key: name})
	if err != nil || len(out.Entries) == 0 {
		return &kv.Entry{Key: name}, err
	}
	return out.Entries[0], nil
}

// download sends the value of a key as a file.
func download(c *call) (any, error) {
	name, _ := c.key()
	e, err := readKey(c, name)
	if err != nil || e.ModifyIndex == 0 {
		return c.failed(cmp.Or(err, missing("This key does not exist.")))
	}
	c.w.Header().Set("Content-Type", "application/octet-stream")
	c.w.Header().Set("Content-Disposition",
		mime.FormatMediaType("attachment", map[string]string{"filename": shorten(path.Base(name), shortText)}))
	return edge.Raw(e.Value), nil
}

// editable reports whether s survives a round trip through an HTML form. Browsers normalize line
// endings and strip control characters.
func editable(s string) bool {
	stripped := func(r rune) bool {
		space := r == '\n' || r == '\r' || r == '\t'
		return (r < ' ' && !space) || r == 0x7f
	}
	if !utf8.ValidString(s) || strings.ContainsFunc(s, stripped) {
		return false
	}
	pairs := strings.Count(s, "\r\n")
	return strings.Count(s, "\r") == pairs && (pairs == 0 || strings.Count(s, "\n") == pairs)
}

// changeKey handles the forms that create, save, unlock and delete keys.
func changeKey(c *call) (any, error) {
	f := c.r.PostForm
	name := f.Get("key")
	in := &rpc.KeyApplyRequest{Target: c.target(), KeyOp: kv.KeyOp{Verb: kv.CAS, Key: name}}
	folder := name[:strings.LastIndexByte(strings.TrimSuffix(name, "/"), '/')+1]
	ok, no, to := "saved", "conflict", name
	switch f.Get("action") {
	case "create":
		folder = f.Get("folder")
		in.Key = folder + strings.TrimLeft(strings.TrimSpace(f.Get("name")), "/")
		to, no = in.Key, "exists"
		if in.Key == folder {
			return c.redirect(withNotice(c.keyLink(c.dc, folder), "unnamed"))
		}
		in.Value = valueOf(f)
		if strings.HasSuffix(in.Key, "/") {
			in.Value = nil // a folder is a key that ends with a slash
		}
	case "save":
		in.Value = valueOf(f)
		in.Flags, in.Index = parse(f.Get("flags")), parse(f.Get("index"))
		if !f.Has("index") { // a missing index would parse as 0, which creates the key
			return c.redirect(withNotice(c.keyLink(c.dc, to), no))
		}
	case "release":
		if err := releaseLock(c, name, f.Get("session")); err != nil {
			return c.failed(err)
		}
		return c.redirect(withNotice(c.keyLink(c.dc, name), "released"))
	case "delete":
		in.Verb, in.Index = kv.DeleteCAS, parse(f.Get("index"))
		ok, to = "deleted", folder
	case "delete-tree":
		if !strings.HasSuffix(name, "/") {
			return nil, missing("Only folders can be deleted with their content.")
		}
		in.Verb = kv.DeleteTree
		ok, to = "deleted", folder
	default:
		return nil, missing("Unknown action.")
	}
	if most := c.Settings().KVMaxValueSize; most > 0 && int64(len(in.Value)) > most {
		return c.failed(fault.Newf(fault.Invalid, "The value has %d bytes; kv_max_value_size allows %d.", len(in.Value), most))
	}
	if err := c.unblocked("/v1/kv/" + in.Key); err != nil {
		return c.failed(err)
	}
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.KeyApply, in)
	if err != nil {
		return c.failed(err)
	}
	if !out.Done && in.Verb == kv.CAS && in.Value != nil {
		theirs, err := readKey(c, in.Key)
		if err != nil {
			return c.failed(err)
		}
		return c.reject(c.keyDraft(theirs), errConflict)
	}
	if !out.Done {
		ok, to = no, in.Key
	}
	return c.redirect(withNotice(c.keyLink(c.dc, to), ok))
}

func valueOf(f url.Values) []byte {
	lf := strings.ReplaceAll(f.Get("value"), "\r\n", "\n") // browsers send forms with CRLF
	if f.Get("crlf") == "true" {
		return []byte(strings.ReplaceAll(lf, "\n", "\r\n"))
	}
	return []byte(lf)
}

func parse(s string) uint64 {
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

func withNotice(link, word string) string {
	if strings.Contains(link, "?") {
		return link + "&said=" + word
	}
	return link + "?said=" + word
}
