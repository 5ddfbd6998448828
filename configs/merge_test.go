package configs

import (
	"reflect"
	"runtime"
	"testing"

	"consul.internal/model/definition"
)

// TestMergeOfManyFiles checks that the memory for merging files grows only in
// proportion to their number.
func TestMergeOfManyFiles(t *testing.T) {
	const files = 4000
	one := reflect.ValueOf(file{Services: []definition.Service{{Name: "a"}}})
	var all file
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range files {
		(&merger{}).merge("", reflect.ValueOf(&all).Elem(), one)
	}
	runtime.ReadMemStats(&after)
	size := files * reflect.TypeFor[definition.Service]().Size()
	if got := after.TotalAlloc - before.TotalAlloc; len(all.Services) != files || got > 20*uint64(size) {
		t.Errorf("merging %d services allocated %d bytes; the services have %d", len(all.Services), got, size)
	}
}
