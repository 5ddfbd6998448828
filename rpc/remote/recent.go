package remote

import (
	"bytes"
	"crypto/sha256"
	"reflect"

	"consul.internal/internal/memo"
	"consul.internal/rpc"
)

// Most reads return the records that an earlier read has returned. Records never change, so a server encodes the same pointers only once,
// and a caller decodes the same bytes only once. The caller thus gets the same pointers again, and its HTTP API can reuse the JSON. A
// server still performs and authorizes every read.

// worthKeeping is the size of a message from which a look into the tables costs less than the work that it can save.
const worthKeeping = 512

// recentLists has the lists that were encoded or decoded since the last garbage collection. It is safe for concurrent use.
type recentLists struct {
	encodings memo.Table[listStart, encodedList]
	decodings memo.Table[messageSum, decodedList]
}

// listStart identifies a message by its first item. length is that of the whole list, and 0 for a part.
type listStart struct {
	item   any
	length int
}

type encodedList struct {
	head    []byte // the encoding of the reply without its list; nil for a part
	items   rpc.List
	encoded []byte
}

type messageSum struct {
	reply  reflect.Type
	isPart bool
	sum    [sha256.Size]byte
}

type decodedList struct {
	head   reflect.Value // the reply without its list; the zero value for a part
	items  rpc.List
	memory int // the estimate of codec.Codec.DecodeWithin
}

// encodeReply is like Encode, for a reply of about size bytes.
func (c grpcCodec) encodeReply(reply any, size int) ([]byte, error) {
	list := rpc.SharedList(reply)
	if list == nil || list.Len() == 0 || size < worthKeeping {
		return c.Encode(reply)
	}
	items := list.Take()
	head, err := c.Encode(reply)
	if list.Add(items); err != nil {
		return nil, err
	}
	key := listStart{items.At(0), items.Len()}
	if known, ok := c.recent.encodings.Get(key); ok && bytes.Equal(known.head, head) && items.Has(0, known.items) {
		return known.encoded, nil
	}
	encoded, err := c.Encode(reply)
	if err == nil {
		c.recent.encodings.Put(key, encodedList{head, items, encoded})
	}
	return encoded, err
}

// encodePart is like EncodeItems, for the items of a reply.
func (c grpcCodec) encodePart(reply any, items rpc.List, first int) (encoded []byte, next int, err error) {
	if rpc.SharedList(reply) == nil {
		return c.EncodeItems(items, first, smallReply())
	}
	key := listStart{item: items.At(first)}
	if known, ok := c.recent.encodings.Get(key); ok && items.Has(first, known.items) {
		// A short part has ended its list. If that has grown since, its parts would get ever shorter.
		if next = first + known.items.Len(); len(known.encoded) >= smallReply() || next == items.Len() {
			return known.encoded, next, nil
		}
	}
	if encoded, next, err = c.EncodeItems(items, first, smallReply()); err == nil {
		c.recent.encodings.Put(key, encodedList{items: items.Copy(first, next), encoded: encoded})
	}
	return encoded, next, err
}

// decodeReply is like DecodeWithin. If isPart is set, data continues the list of the reply.
func (c grpcCodec) decodeReply(data []byte, reply any, isPart bool, admit func(bytes int) error) error {
	decode := func(admit func(int) error) error {
		if isPart {
			return reply.(rpc.Listing).List().Append(func(items any) error { return c.DecodeWithin(data, items, admit) })
		}
		return c.DecodeWithin(data, reply, admit)
	}
	list := rpc.SharedList(reply)
	if list == nil || len(data) < worthKeeping {
		return decode(admit)
	}
	whole := reflect.ValueOf(reply).Elem()
	key := messageSum{whole.Type(), isPart, sha256.Sum256(data)}
	known, ok := c.recent.decodings.Get(key)
	if ok {
		if err := admit(known.memory); err != nil {
			return err
		}
		if !isPart {
			whole.Set(known.head)
		}
		list.Add(known.items)
		return nil
	}
	before := list.Len()
	err := decode(func(bytes int) error {
		known.memory = bytes
		return admit(bytes)
	})
	if err != nil || list.Len() == before {
		return err
	}
	if known.items = list.Copy(before, list.Len()); !isPart {
		known.head = reflect.New(whole.Type()).Elem()
		known.head.Set(whole)
		rpc.SharedList(known.head.Addr().Interface()).Take()
	}
	c.recent.decodings.Put(key, known)
	return nil
}
