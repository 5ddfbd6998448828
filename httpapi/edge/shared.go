package edge

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/internal/memo"
	"consul.internal/internal/memory"
)

// EncodedResponse is a response that is encoded once, however many requests return it.
type EncodedResponse struct {
	value func() any // what to encode; nil if the JSON was given
	size  int        // of the JSON; an estimate until it is encoded

	working          chan struct{} // held while a request encodes or compresses, or waits for the turn to do so
	json, compressed atomic.Pointer[[]byte]

	mu      sync.Mutex
	readers int           // of a large response
	share   *memory.Share // held while there are readers
}

// NewEncoded returns a response with the given JSON, which must not be changed.
func NewEncoded(body []byte) *EncodedResponse {
	e := &EncodedResponse{size: len(body), working: make(chan struct{}, 1)}
	e.json.Store(&body)
	return e
}

// encodeLater returns a response for a value with elements. like has about the size of that value.
func encodeLater(like any, value func() any) *EncodedResponse {
	return &EncodedResponse{value: value, size: cpu.SizeOf(like), working: make(chan struct{}, 1)}
}

// Empty reports whether the response is a list or an object without elements.
func (e *EncodedResponse) Empty() bool { return e.value == nil && e.size <= len("[]") }

// plain returns the value to encode.
func (e *EncodedResponse) plain() any {
	if e.value == nil {
		return json.RawMessage(*e.json.Load())
	}
	return e.value()
}

// errNoRoom says that a list must be sent in parts.
var errNoRoom = errors.New("the list is too long to be kept as a whole")

// JSON returns the encoded response, which is shared and must not be changed. If it has to encode a long list, it charges that to
// share, or returns errNoRoom. A nil share limits nothing.
func (e *EncodedResponse) JSON(ctx context.Context, share *memory.Share) ([]byte, error) {
	if share != nil && e.json.Load() == nil && e.size > max(share.Spare(), memory.Small) {
		return nil, errNoRoom
	}
	return e.once(ctx, &e.json, e.size, func() ([]byte, error) {
		v := e.value()
		l, ok := asList(v)
		if !ok || share == nil {
			return Marshal(v, e.size)
		}
		b := bytes.NewBuffer(make([]byte, 0, e.size))
		for !l.done() { // the estimate may be too low
			if b.Len() >= memory.Small && !share.Try(max(e.size, b.Len()+memory.Small)) {
				return nil, errNoRoom
			}
			if err := l.encode(b, b.Len()+memory.Small, l.next == 0, false); err != nil {
				return nil, err
			}
		}
		return append(b.Bytes(), closing(false)...), nil
	})
}

// hold charges the JSON to a budget until release is called. It is charged once for all its readers, to the share of the first.
func (e *EncodedResponse) hold(share *memory.Share, bytes int) (release func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.readers++; e.readers == 1 {
		e.share = share
		share.Set(bytes)
	}
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.readers--; e.readers == 0 {
			e.share.Release()
		}
	}
}

// once returns the bytes in kept, and first has one request produce them. The others wait without a turn. If that request is
// canceled, the next one takes over.
func (e *EncodedResponse) once(ctx context.Context, kept *atomic.Pointer[[]byte], size int, produce func() ([]byte, error)) ([]byte, error) {
	if done := kept.Load(); done != nil {
		return *done, nil
	}
	select {
	case e.working <- struct{}{}: // even a canceled request gets its answer if it need not wait
	default:
		select {
		case e.working <- struct{}{}:
		case <-ctx.Done():
			return nil, fault.With(fault.Unavailable, context.Cause(ctx))
		}
	}
	defer func() { <-e.working }()
	if done := kept.Load(); done != nil {
		return *done, nil
	}
	body, err := cpu.Compute(ctx, size, produce)
	if err == nil {
		kept.Store(&body)
	}
	return body, err
}

// ResponseCache caches encoded responses, so that requests that read the same records share one. Records are immutable, so equal
// pointers mean equal content. Each request still performs the read itself, with the request's token.
type ResponseCache[T any] struct {
	recent memo.Table[listKey[T], sharedList[T]]
}

type listKey[T any] struct {
	first, last *T
	length      int
	frame       string
}

type sharedList[T any] struct {
	records []*T
	encoded *EncodedResponse
}

// Encode returns the cached or new response for records. If there are no records, it returns an empty list. present converts the
// records to the value to encode. Its result is cached, so it must depend only on its argument.
func (s *ResponseCache[T]) Encode(records []*T, present func([]*T) []*T) any {
	return s.EncodeAs(records, func(records []*T) any { return present(records) })
}

// EncodeAs is like Encode, for records that the API shows as another type.
func (s *ResponseCache[T]) EncodeAs(records []*T, present func([]*T) any) any {
	if len(records) == 0 {
		return List(records)
	}
	return s.EncodeWithin("", records, present)
}

// EncodeWithin is like EncodeAs for a response that has more than the records. frame identifies the rest. There must be a record.
func (s *ResponseCache[T]) EncodeWithin(frame string, records []*T, present func([]*T) any) any {
	key := listKey[T]{records[0], records[len(records)-1], len(records), frame}
	if known, ok := s.recent.Get(key); ok && slices.Equal(known.records, records) {
		return known.encoded
	}
	encoded := encodeLater(records, func() any { return present(records) })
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
	encoded := encodeLater(entries, func() any { return entries })
	s.recent.Put(address, sharedMap[V]{entries, encoded})
	return encoded
}
