package codec

import (
	"encoding"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
)

const (
	// A decoded message may use costFree bytes of memory plus costPerByte for each encoded byte.
	// Real messages need only a few bytes per encoded byte.
	costPerByte = 32
	costFree    = 512 << 10
	// interfaceSize is the memory used by a value boxed in an interface, excluding the interface
	// itself.
	interfaceSize = 24
	// mapBase is the size of an empty map, and mapGroup is the number of entries that a map
	// allocates at a time.
	mapBase  = 64
	mapGroup = 8
	// mapSlack is the total memory that a map allocates as it grows, as a multiple of the size of
	// its entries. The value was measured.
	mapSlack = 5
)

var (
	errTooCostly = errors.New(
		"refused a message of another agent, which would take far more memory than its length; compare the versions of both agents")
	errMalformed = errors.New("malformed message of another agent: it is not valid CBOR; compare the versions of both agents")
	errMismatch  = errors.New("a message of another agent does not match the type of its operation; compare the versions of both")
)

// shape describes how a type is encoded and how much memory it takes.
type shape struct {
	kind    reflect.Kind // Struct, Map, Slice or Interface; Invalid for types without elements
	size    uint64       // size of the value itself
	pointee uint64       // size of the value that a pointer points to
	elem    *shape       // element shape of a map, slice or interface
	key     uint64       // size of a map's key
	fields  map[string]*shape
}

// shapes caches the shape of every type decoded so far.
type shapes struct {
	mu    sync.Mutex
	known map[reflect.Type]*shape
	ready sync.Map // finished shapes: reflect.Type -> *shape
}

func (s *shapes) of(t reflect.Type) *shape {
	if sh, ok := s.ready.Load(t); ok {
		return sh.(*shape)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known == nil {
		s.known = map[reflect.Type]*shape{}
	}
	sh := s.build(t)
	s.ready.Store(t, sh)
	return sh
}

func (s *shapes) build(t reflect.Type) *shape {
	if sh, ok := s.known[t]; ok {
		return sh
	}
	sh := &shape{size: uint64(t.Size())}
	s.known[t] = sh
	if t.Kind() != reflect.Pointer && reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.BinaryUnmarshaler]()) {
		return sh // a time, which is encoded as text
	}
	switch t.Kind() {
	case reflect.Pointer:
		to := *s.build(t.Elem())
		to.size, to.pointee = sh.size, to.size+to.pointee
		*sh = to
	case reflect.Slice, reflect.Array:
		if t.Elem().Kind() != reflect.Uint8 {
			sh.kind, sh.elem = reflect.Slice, s.build(t.Elem())
		}
	case reflect.Map:
		sh.kind, sh.elem, sh.key = reflect.Map, s.build(t.Elem()), uint64(t.Key().Size())
	case reflect.Interface:
		sh.kind, sh.elem, sh.key = reflect.Interface, sh, sh.size
	case reflect.Struct:
		sh.kind, sh.fields = reflect.Struct, map[string]*shape{}
		s.members(t, sh.fields)
	}
	return sh
}

// members records the shapes of struct t's fields, keyed by their encoded names.
func (s *shapes) members(t reflect.Type, into map[string]*shape) {
	for f := range t.Fields() {
		tag, ok := f.Tag.Lookup("cbor")
		if !ok {
			tag = f.Tag.Get("json")
		}
		name, _, _ := strings.Cut(tag, ",")
		if part := f.Type; f.Anonymous && name == "" {
			if part.Kind() == reflect.Pointer {
				part = part.Elem()
			}
			if part.Kind() == reflect.Struct {
				s.members(part, into)
				continue
			}
		}
		if !f.IsExported() || name == "-" {
			continue
		}
		if name == "" {
			name = f.Name
		}
		into[name] = s.build(f.Type)
	}
}

// estimate scans a message and sums the memory needed to decode it, without allocating.
type estimate struct {
	data  []byte
	pos   int
	cost  uint64
	limit uint64
}

// check returns the memory that the decoded form of data takes beside its texts. It returns an error if data does not match type t or
// would decode to far more memory than its encoded size. It does not perform all of the decoder's checks.
func (s *shapes) check(data []byte, t reflect.Type) (cost uint64, err error) {
	v := estimate{data: data, limit: uint64(len(data))*costPerByte + costFree}
	err = v.item(s.of(t), maxNesting)
	return v.cost, err
}

// head reads the first bytes of an item: its major type and its argument.
func (e *estimate) head() (major byte, arg uint64, err error) {
	if e.pos >= len(e.data) {
		return 0, 0, errMalformed
	}
	b := e.data[e.pos]
	e.pos++
	major, arg = b>>5, uint64(b&0x1f)
	if arg >= 24 {
		if arg > 27 {
			return 0, 0, errMalformed // reserved, or of indefinite length
		}
		size := 1 << (arg - 24)
		if len(e.data)-e.pos < size {
			return 0, 0, errMalformed
		}
		var wide [8]byte
		copy(wide[8-size:], e.data[e.pos:e.pos+size])
		arg = binary.BigEndian.Uint64(wide[:])
		e.pos += size
	}
	if major >= majorBytes && major <= majorMap && arg > uint64(len(e.data)-e.pos) {
		return 0, 0, errMalformed // each element takes at least one byte
	}
	return major, arg, nil
}

// Major types of CBOR (RFC 8949, 3.1), and the arguments of null and undefined.
const (
	majorBytes  = 2
	majorText   = 3
	majorArray  = 4
	majorMap    = 5
	majorTag    = 6
	majorSimple = 7
	simpleNull  = 22
	simpleUndef = 23
)

// item consumes one CBOR item and charges for decoding it as sh. A nil sh skips the item.
func (e *estimate) item(sh *shape, depth int) error {
	if depth == 0 {
		return errMalformed
	}
	major, arg, err := e.head()
	if err != nil {
		return err
	}
	if sh != nil && (major != majorSimple || (arg != simpleNull && arg != simpleUndef)) {
		if err := e.charge(sh, major, arg); err != nil {
			return err
		}
	}
	switch major {
	case majorBytes, majorText:
		e.pos += int(arg)
	case majorTag:
		return errMalformed // no message has tags
	case majorArray:
		var elem *shape
		if sh != nil {
			elem = sh.elem
		}
		for range arg {
			if err := e.item(elem, depth-1); err != nil {
				return err
			}
		}
	case majorMap:
		for range arg {
			value, err := e.key(sh, depth)
			if err != nil {
				return err
			}
			if err := e.item(value, depth-1); err != nil {
				return err
			}
		}
	}
	return nil
}

// key consumes a map key and returns the shape of the corresponding value.
func (e *estimate) key(sh *shape, depth int) (*shape, error) {
	if sh == nil || sh.kind != reflect.Struct {
		if sh != nil {
			sh = sh.elem
		}
		return sh, e.item(nil, depth-1)
	}
	start := e.pos
	major, arg, err := e.head()
	if err != nil {
		return nil, err
	}
	if major != majorText {
		e.pos = start
		return nil, e.item(nil, depth-1)
	}
	name := e.data[e.pos : e.pos+int(arg)]
	e.pos += int(arg)
	return sh.fields[string(name)], nil
}

// charge adds an item's allocations to e.cost, excluding the size of the value itself.
func (e *estimate) charge(sh *shape, major byte, arg uint64) error {
	e.cost += sh.pointee
	switch sh.kind {
	case reflect.Struct:
		if major != majorMap {
			return errMismatch
		}
	case reflect.Slice:
		if major != majorArray {
			return errMismatch
		}
		e.cost += arg * sh.elem.size
	case reflect.Map:
		if major != majorMap {
			return errMismatch
		}
		e.cost += mapBase + (arg*mapSlack+mapGroup)*(sh.key+sh.elem.size)
	case reflect.Interface:
		e.cost += interfaceSize
		switch major {
		case majorArray:
			e.cost += arg * sh.size
		case majorMap:
			e.cost += mapBase + (arg*mapSlack+mapGroup)*2*sh.size
		}
	default:
		if major == majorArray || major == majorMap {
			return errMismatch
		}
	}
	if e.cost > e.limit {
		return fmt.Errorf("%w: %d bytes", errTooCostly, len(e.data))
	}
	return nil
}
