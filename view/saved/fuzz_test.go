package saved

import (
	"bytes"
	"testing"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/view"
)

// FuzzFile reads files with any content. The records must be valid, and the same after
// they are written and read again.
func FuzzFile(f *testing.F) {
	c, err := newCodec()
	if err != nil {
		f.Fatal(err)
	}
	web := recordOf("web", 3, "a", "b")
	k := key{"dc1", web.Subject}
	var all []byte
	for _, b := range []*body{
		bodyOf(k, &web), bodyOf(k, nil),
		{Datacenter: "dc1", Kind: view.KindService, Name: "web", Base: new(uint32), Removed: []member{memberOf(web.Changes[0])}},
		{
			Datacenter: "dc1", Kind: view.KindNode, Name: "n",
			Changes: []view.StoredChange{{Change: changefeed.Change{Op: changefeed.NodeSet, Node: &catalog.Node{Name: "N"}}}},
		},
	} {
		var one bytes.Buffer
		if _, err := c.encode(&one, b); err != nil {
			f.Fatal(err)
		}
		f.Add(one.Bytes())
		all = append(all, one.Bytes()...)
	}
	f.Add(all)
	f.Add(all[:len(all)-5])
	f.Fuzz(func(t *testing.T, data []byte) {
		l := loader{names: map[key]*filed{}, patched: map[key]members{}}
		check := func(b *body, at extent) {
			l.add(b, at)
			if b.Gone || (b.Base != nil && len(b.Changes) == 0) {
				return
			}
			r := b.record()
			if !r.Valid() {
				t.Fatalf("%+v cannot be used", r)
			}
			var again bytes.Buffer
			if _, err := c.encode(&again, bodyOf(b.key(), r)); err != nil {
				t.Fatal(err)
			}
			var back *body
			c.newDecoder(bytes.NewReader(again.Bytes()), int64(again.Len())).each(func(b *body, _ extent) { back = b })
			if back == nil || back.key() != b.key() || len(back.Changes) != len(b.Changes) {
				t.Fatalf("%+v is not read again", r)
			}
		}
		c.newDecoder(bytes.NewReader(data), int64(len(data))).each(check)
		// The same content with a valid checksum, so that it is decoded.
		b := &body{}
		if c.dec.Unmarshal(data, b) == nil && b.record().Valid() {
			check(b, extent{})
		}
	})
}
