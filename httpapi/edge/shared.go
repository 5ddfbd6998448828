package edge

import (
	"bytes"
	"encoding/json"
	"io"
	"reflect"
	"slices"
	"sync"

	"consul.internal/internal/memo"
)

// EncodedResponse is a response that is encoded once, however many requests return it.
type EncodedResponse struct {
	json       func() ([]byte, error)
	once       sync.Once
	compressed bytes.Buffer
}

// NewEncoded returns a response with the given JSON, which must not be changed.
func NewEncoded(body []byte) *EncodedResponse {
	return &EncodedResponse{json: func() ([]byte, error) { return body, nil }}
}

// MarshalJSON implements json.Marshaler. The result is shared and must not be changed.
func (e *EncodedResponse) MarshalJSON() ([]byte, error) { return e.json() }

// Compressed returns the compressed response. The first call runs compress to produce the bytes, and later calls reuse them.
func (e *EncodedResponse) Compressed(compress func(io.Writer)) []byte {
	e.once.Do(func() { compress(&e.compressed) })
	return e.compressed.Bytes()
}

// ResponseCache caches encoded responses, so that requests that read the same records share one. Records are immutable, so equal
// pointers mean equal content. Each request still performs the read itself, with the request's token.
type ResponseCache[T any] struct {
	recent memo.Table[listKey[T], sharedList[T]]
}

type listKey[T any] struct {
	first, last *T
	length      int
}

type sharedList[T any] struct {
	records []*T
	encoded *EncodedResponse
}

// Encode returns the cached or new response for records. If there are no records, it returns an empty list. present converts the
// records to the value to encode. Its result is cached, so it must depend only on its argument.
func (s *ResponseCache[T]) Encode(records []*T, present func([]*T) []*T) any {
	if len(records) == 0 {
		return List(records)
	}
	key := listKey[T]{records[0], records[len(records)-1], len(records)}
	if known, ok := s.recent.Get(key); ok && slices.Equal(known.records, records) {
		return known.encoded
	}
	encoded := &EncodedResponse{json: sync.OnceValues(func() ([]byte, error) { return json.Marshal(present(records)) })}
	s.recent.Put(key, sharedList[T]{records, encoded})
	return encoded
}

// SharedMap is like ResponseCache for a map that is never modified, so that identical maps have equal content.
type SharedMap[V any] struct {
	recent memo.Table[uintptr, sharedMap[V]]
}

type sharedMap[V any] struct {
	entries map[string]V // keeps the address that is the key from being reused
	encoded *EncodedResponse
}

// Encode returns the cached or new response for entries. If there are none, it returns an empty object.
func (s *SharedMap[V]) Encode(entries map[string]V) *EncodedResponse {
	if len(entries) == 0 {
		return NewEncoded([]byte("{}"))
	}
	address := reflect.ValueOf(entries).Pointer()
	if known, ok := s.recent.Get(address); ok {
		return known.encoded
	}
	encoded := &EncodedResponse{json: sync.OnceValues(func() ([]byte, error) { return json.Marshal(entries) })}
	s.recent.Put(address, sharedMap[V]{entries, encoded})
	return encoded
}
