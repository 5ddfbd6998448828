package cpu

import "reflect"

const (
	// overhead is the size that a field or an element counts as without its content: a name, a number or punctuation.
	overhead = 12
	// maxDepth is how many levels of pointers, fields and elements SizeOf follows.
	maxDepth = 16
	// maxSize keeps an estimate from overflowing an int of 32 bits.
	maxSize = 1 << 30
)

// SizeOf estimates the length in bytes of the encoding of value. It reads each list or map only until the sum is Long, and takes the
// other elements to be alike. Its cost is therefore bounded, and it never mistakes long work for short work.
func SizeOf(value any) int { return int(sizeOf(reflect.ValueOf(value), maxDepth)) }

func sizeOf(v reflect.Value, depth int) (size int64) {
	// An unexported field is not encoded, but the fields of an embedded struct are.
	if depth == 0 || !v.IsValid() || (!v.CanInterface() && v.Kind() != reflect.Struct) {
		return 0
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		size = sizeOf(v.Elem(), depth-1)
	case reflect.String:
		size = int64(v.Len())
	case reflect.Struct:
		for i := range v.NumField() {
			size += overhead + sizeOf(v.Field(i), depth-1)
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return min(int64(v.Len()), maxSize)
		}
		seen := 0
		for ; seen < v.Len() && size < Long; seen++ {
			size += overhead + sizeOf(v.Index(seen), depth-1)
		}
		size = size * int64(v.Len()) / int64(max(seen, 1))
	case reflect.Map:
		seen := 0
		for entries := v.MapRange(); size < Long && entries.Next(); seen++ {
			size += overhead + sizeOf(entries.Key(), depth-1) + sizeOf(entries.Value(), depth-1)
		}
		size = size * int64(v.Len()) / int64(max(seen, 1))
	}
	return min(size, maxSize)
}

// Rows returns the size of going through a number of rows with a filter expression, which may be "".
func Rows(rows int, filter string) int {
	const termLength = 16 // each term of a filter costs about as much as the row itself
	return int(min(int64(rows)*Record*int64(1+len(filter)/termLength), maxSize))
}
